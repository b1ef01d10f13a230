// What pages use to talk to the server.

export { ApiError, api, call, type Schema, withoutFlags } from './client';
export { useCan, useMe } from './me';
export { useAction, useLive, useLiveQuery, useLostResponse } from './queries';
