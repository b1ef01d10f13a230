// What pages use to talk to the server.

export { ApiError, api, call, type Schema } from './client';
export { useCan, useMe } from './me';
export { useAction, useLive, useLiveQuery } from './queries';
