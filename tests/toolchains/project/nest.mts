// A NestJS application that calls itself by name. The arguments choose the platform and the shutdown hooks.
import { HttpModule, HttpService } from '@nestjs/axios';
import { Controller, Get, Inject, Module, Post } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import axios from 'axios';
import { Client } from 'quorate';
import { createAdapter } from 'quorate/axios';
import { register } from 'quorate/nest';

const client = new Client();

@Controller()
class Shop {
  @Inject(HttpService) http!: HttpService;

  @Post('stock')
  stock() {
    return 'in stock';
  }

  @Get()
  async relay() {
    return (await this.http.axiosRef.post('http://shop/stock', { item: 1 })).data;
  }

  async onModuleDestroy() {
    console.log('instances at onModuleDestroy:', (await new Client().discover('shop')).instances.length);
  }

  async onApplicationShutdown() {
    await guard.put('last', 'write');
    console.log('still held at onApplicationShutdown');
  }
}

@Module({
  imports: [HttpModule.register({ adapter: createAdapter(client, axios), proxy: false })],
  controllers: [Shop],
})
class Application {}

const guard = await client.lock('held', { ttlMs: '1h' });
const adapter = process.argv.includes('fastify') ? new FastifyAdapter() : new ExpressAdapter();
const app = await NestFactory.create(Application, adapter, { logger: ['error'] });
if (process.argv.includes('hooks')) app.enableShutdownHooks();
register(app, client, 'shop', { ttlMs: '1h' });
await app.listen(0, '127.0.0.1');
setInterval(() => {}, 60_000);
