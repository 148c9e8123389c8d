// What both entry points export, besides `connect`.
export type { Client } from "./client.js";
export type { Data } from "./codec.js";
export type { CancelTimer, Output } from "./commit.js";
export type { Consumer } from "./consumer.js";
export { Code, RailgunError } from "./errors.js";
export type { EnsureOk, GroupInfo, StreamInfo } from "./generated/wire.js";
export type { ConsumeOptions, ConsumerEvent, GroupMode, WorkOptions } from "./group.js";
export type { Message, NackOptions } from "./message.js";
export type { Conditions, Published } from "./publisher.js";
export type { ReadOptions, Reader } from "./reader.js";
export type { HeadersInput, NewRecord, RecordOptions, Start, StoredRecord } from "./records.js";
export type { Abortable, ConnectOptions } from "./session.js";
export type { NextOptions, Opening, RunOptions } from "./source.js";
export type {
  DeleteOptions, EnsureOptions, GroupSpec, PublishOptions, PutOptions, RemoveOptions, Stream,
  StreamSpec,
} from "./stream.js";
export type { NewTimer, ScheduleOptions, Timer, When } from "./timers.js";
export type {
  PostOptions, Replies, RequestOptions, Responder, SendOptions, SubscribeOptions, Subscription,
  SubscriptionEvent, TopicMessage,
} from "./topics.js";
