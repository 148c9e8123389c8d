// What both entry points export, besides `connect`.
export type { IfOffset } from "./append.js";
export type { Client, ExchangeSpec } from "./client.js";
export type { Data } from "./codec.js";
export type { AnyOutput, Append, CancelTimer, Output } from "./commit.js";
export type { Consumer } from "./consumer.js";
export type {
  DeadLetter, DeadLetterOptions, Offsets, ReleaseOptions, SeekOptions,
} from "./control.js";
export { Code, RailgunError } from "./errors.js";
export type { EnsureOk, GroupInfo, StreamInfo } from "./generated/wire.js";
export type { ConsumeOptions, ConsumerEvent, GroupMode } from "./group.js";
export type { RunOptions, RunOptions as WorkOptions } from "./jobs.js";
export type { Message, NackOptions } from "./message.js";
export type { Conditions, Published } from "./publisher.js";
export type { ReadOptions, Reader } from "./reader.js";
export type { HeadersInput, NewRecord, RecordOptions, Start, StoredRecord } from "./records.js";
export type { Abortable, ConnectOptions } from "./session.js";
export type { NextOptions, Opening } from "./source.js";
export type {
  AppendOptions, DeleteOptions, Detailed, EnsureOptions, EraseOptions, GroupSpec, HistoryOptions,
  PublishOptions, PurgeOptions, PutOptions, RemoveOptions, Stream, StreamSpec,
} from "./stream.js";
export type {
  Responder, SubscribeOptions, Subscription, SubscriptionEvent,
} from "./subscription.js";
export type { NewTimer, ScheduleOptions, Timer, When } from "./timers.js";
export type { PostOptions, Replies, RequestOptions, SendOptions, TopicMessage } from "./topics.js";
