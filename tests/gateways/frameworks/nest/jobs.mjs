// NestJS's side of amqp_frameworks.py: events and requests. Its argument is "worker" or "client".
import "reflect-metadata";
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Controller, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import {
  ClientProxyFactory, Ctx, EventPattern, MessagePattern, Payload, Transport,
} from "@nestjs/microservices";
import { lastValueFrom, of, timeout, toArray } from "rxjs";

const options = {
  urls: process.env.AMQP_URLS.split(" "),
  queue: "jobs",
  queueOptions: { durable: true },
  persistent: true,
};
const tell = (event, job) => appendFileSync(process.env.EVENTS, `${event} ${job}\n`);
const acknowledge = (context) => context.getChannelRef().ack(context.getMessage());

class Jobs {
  work(job, context) {
    tell("done", job);
    acknowledge(context);
  }

  count(from, context) {
    acknowledge(context);
    return of(from, from + 1); // two replies to one request
  }
}

async function worker() {
  // JavaScript has no syntax for TypeScript's decorators.
  for (const [name, Pattern] of [["work", EventPattern], ["count", MessagePattern]]) {
    Payload()(Jobs.prototype, name, 0);
    Ctx()(Jobs.prototype, name, 1);
    Pattern(name)(Jobs.prototype, name, Object.getOwnPropertyDescriptor(Jobs.prototype, name));
  }
  class App {}
  Controller()(Jobs);
  Module({ controllers: [Jobs] })(App);
  const service = await NestFactory.createMicroservice(App, {
    transport: Transport.RMQ,
    options: { ...options, noAck: false, prefetchCount: 5 },
  });
  await service.listen();
}

async function client() {
  const proxy = ClientProxyFactory.create({ transport: Transport.RMQ, options });
  for (let job = 1; ; job++) {
    try {
      await lastValueFrom(proxy.emit("work", job));
      tell("confirmed", job);
      if (job % 10 === 0) {
        const replies = await lastValueFrom(proxy.send("count", job).pipe(timeout(5e3), toArray()));
        tell(replies.join() === `${job},${job + 1}` ? "answered" : "wrong", job);
      }
    } catch (error) {
      console.error(String(error));
    }
    await sleep(50);
  }
}

await { worker, client }[process.argv[2]]();
