// The sockets of a sandbox. None keeps the process alive.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

/** A server on a free loopback port. */
export interface Listener {
  address: string;
  disconnect(): void;
  close(): void;
}

export async function listen(server: Server): Promise<Listener> {
  const connections = new Set<Socket>();
  server.on('connection', (socket) => connections.add(socket.unref().on('close', () => connections.delete(socket))));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const disconnect = () => {
    for (const socket of connections) socket.destroy();
  };
  const close = () => {
    server.close();
    disconnect();
  };
  return { address: `127.0.0.1:${(server.unref().address() as AddressInfo).port}`, disconnect, close };
}

/** Forwards connections to a server, or closes them while it is cut. */
export interface Relay extends Listener {
  isCut: boolean;
}

export async function startRelay(endpoint: string): Promise<Relay> {
  const { hostname, port } = new URL(`http://${endpoint}`);
  const forward = (socket: Socket) => {
    if (relay.isCut) return void socket.destroy();
    const upstream = connect({ host: hostname, port: Number(port), noDelay: true }).unref();
    copy(socket, upstream);
    copy(upstream, socket);
  };
  const relay: Relay = { ...(await listen(createServer({ noDelay: true }, forward))), isCut: false };
  return relay;
}

function copy(source: Socket, target: Socket): void {
  const end = () => target.destroy();
  source.on('error', end).on('close', end).pipe(target);
}
