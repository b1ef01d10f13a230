// A NestJS application with scheduled jobs. They append their steps to the file `effects`, with the clock's time.
import 'reflect-metadata';
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Cron, ScheduleModule, SchedulerRegistry } from '@nestjs/schedule';
import { Client } from 'quorate';
import { cronOnce } from 'quorate/nest';

const [replica, period] = process.argv.slice(2);
const note = (step) => appendFileSync('effects', `${step} ${replica} ${Date.now()}\n`);

class Tasks {
  async report() {
    note('started');
    while (existsSync(`hold-${replica}`)) await sleep(20);
    note('finished');
  }

  fail() {
    note('failed');
    throw new RangeError('intended');
  }

  yearly(step = 'fired') {
    note(step);
  }
}

/** Plain JavaScript has no syntax for decorators. */
const decorate = (key, decorator) =>
  decorator(Tasks.prototype, key, Object.getOwnPropertyDescriptor(Tasks.prototype, key));
decorate('report', Cron(`*/${period} * * * * *`, { waitForCompletion: true }));
// This expression matches the present only in its own zone, whose clock is 5:30 ahead.
const minutes = [0, 1, 2, 3, 4].map((later) => (new Date().getUTCMinutes() + 30 + later) % 60);
decorate('fail', Cron(`2-59/${period} ${minutes} * * * *`, { name: 'failing', timeZone: 'Asia/Kolkata' }));
decorate('yearly', Cron(new Date(Date.now() + 3e10), { name: 'yearly' }));

const client = new Client([], { requestTimeoutMs: 1000 });
const scheduler = cronOnce(ScheduleModule.forRoot(), client, 'shop', { ttlMs: 2000 });
class App {}
Module({ imports: [scheduler], providers: [Tasks] })(App);
const app = await NestFactory.createApplicationContext(App);
app.enableShutdownHooks();

app.get(Tasks).yearly('called');
await app.get(SchedulerRegistry).getCronJob('yearly').fireOnTick();
// The event loop of this replica is busy at each time, so that its timers fire more than a second late.
while (replica === 'late') {
  await sleep(period * 1000 - ((Date.now() + 100) % (period * 1000)));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1300);
}
