// A NestJS application that calls itself by name. The arguments choose the platform and the shutdown hooks.
import { Controller, Get, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Client } from 'quorate';
import { createFetch } from 'quorate/fetch';
import { register } from 'quorate/nest';

const client = new Client();

@Controller()
class Shop {
  @Get('stock')
  stock() {
    return 'in stock';
  }

  @Get()
  async relay() {
    return (await createFetch(client)('http://shop/stock')).text();
  }

  async onModuleDestroy() {
    console.log('instances at onModuleDestroy:', (await new Client().discover('shop')).instances.length);
  }

  async onApplicationShutdown() {
    await guard.put('last', 'write');
    console.log('still held at onApplicationShutdown');
  }
}

@Module({ controllers: [Shop] })
class Application {}

const guard = await client.lock('held', { ttlMs: '1h' });
const adapter = process.argv.includes('fastify') ? new FastifyAdapter() : new ExpressAdapter();
const app = await NestFactory.create(Application, adapter, { logger: ['error'] });
if (process.argv.includes('hooks')) app.enableShutdownHooks();
register(app, client, 'shop', { ttlMs: '1h' });
await app.listen(0, '127.0.0.1');
setInterval(() => {}, 60_000);
