/** The connections of a server, so that a shutdown waits only for those with a request in flight. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Server as HttpServer, ServerResponse } from 'node:http';
import type { Http2Session } from 'node:http2';
import type { Server, Socket } from 'node:net';
import { performance } from 'node:perf_hooks';

/** Unlike the `request` event, it covers `Expect` and survives a library that replaces the listeners. */
const REQUESTS = 'http.server.request.start';

export class Connections {
  readonly #server: Server & Partial<HttpServer>;
  readonly #sockets = new Set<Socket>();
  readonly #sessions = new Set<Http2Session>();
  readonly #latest = new Map<Socket, ServerResponse>();
  #keepsAlive = true;
  lastCall = -Infinity;

  constructor(server: Server) {
    this.#server = server as HttpServer;
    const onCall = (): void => {
      this.lastCall = performance.now();
    };
    const onRequest = (message: unknown): void => {
      const { server: own, socket, response } = message as { server: Server; socket: Socket; response: ServerResponse };
      if (own !== server) return;
      if (!this.#latest.has(socket)) socket.once('close', () => this.#latest.delete(socket));
      this.#latest.set(socket, response);
      onCall();
      if (this.#keepsAlive) return;
      response.shouldKeepAlive = false;
      socket.ref();
    };
    const onOpen = (all: Set<NodeJS.EventEmitter>) => (one: NodeJS.EventEmitter) => {
      all.add(one.once('close', () => all.delete(one)));
      onCall();
    };
    const listeners = { connection: onOpen(this.#sockets), session: onOpen(this.#sessions), stream: onCall };
    subscribe(REQUESTS, onRequest);
    for (const entry of Object.entries(listeners)) server.on(...entry);
    server.once('close', () => {
      unsubscribe(REQUESTS, onRequest);
      for (const entry of Object.entries(listeners)) server.off(...entry);
    });
  }

  /** Closing a connection without notice would race with the caller's next request on it. */
  endKeepAlive(): void {
    this.#keepsAlive = false;
    for (const response of this.#latest.values()) if (!response.headersSent) response.shouldKeepAlive = false;
  }

  /** Once no request is in flight, all connections: also those that never had one, and upgraded ones. */
  close(): void {
    for (const session of this.#sessions) session.close();
    // The requests of any protocol but HTTP/1 are unknown.
    if (!this.#server.closeIdleConnections || this.#sessions.size > 0) return;
    if ([...this.#latest.values()].every((one) => one.writableFinished)) for (const one of this.#sockets) one.destroy();
  }

  /** Neither the port nor a connection between two requests keeps the process alive. */
  unref(): void {
    this.#server.unref();
    for (const [socket, response] of this.#latest) if (response.writableFinished) socket.unref();
  }
}
