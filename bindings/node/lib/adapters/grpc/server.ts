/** The gRPC server interceptor: admission, and the context for outgoing calls. */

import type { Metadata, ServerInterceptor } from '@grpc/grpc-js';
import type { Client } from '../../client.js';
import { native } from '../../native.js';
import { REFUSED_HEADER } from '../attempts.js';
import { Admitted, type Incoming, type MiddlewareOptions, NO_CERTIFICATE, provider, rejection } from '../provider.js';
import { checkVersion, type Grpc, setText, textOf } from './call.js';

/** An incoming call, as the `labels` and `lane` functions see it. */
export interface IncomingCall {
  /** `/package.Service/Method` */
  path: string;
  metadata: Metadata;
}

/** Adds the trailers that `metadata` does not have. */
function add(metadata: Metadata, trailers: Record<string, string>): Metadata {
  for (const [name, value] of Object.entries(trailers)) {
    if (!metadata.get(name).length) metadata.set(name, name.endsWith('-bin') ? Buffer.from(value) : value);
  }
  return metadata;
}

/**
 * Admits each call by the policy of `service`, or ends it with `PERMISSION_DENIED` or `RESOURCE_EXHAUSTED`.
 * Handlers run in the call's context, so the adapters pass its baggage and trace on.
 *
 *     new grpc.Server({ interceptors: [serverInterceptor(client, grpc, 'shop')] });
 */
export function serverInterceptor(
  client: Client,
  grpc: Grpc,
  service: string,
  options?: MiddlewareOptions<IncomingCall>,
): ServerInterceptor {
  checkVersion(grpc);
  const admit = provider(client, service, options);
  return ({ path, responseStream }, call) => {
    let admitted: Admitted | undefined;
    let incoming: Incoming | undefined;
    let ended = false;
    let hasRequest = false;
    let hasResponded = false;
    let release: (() => void) | undefined;
    const inScope = (work: () => void): void => admitted?.scope.runInAsyncScope(work);

    const respond = <T>(response: T, next: (response: T) => void): void => {
      hasResponded = true;
      release?.();
      next(response);
    };

    const reject = (error: unknown): void => {
      const { status, headers, body } = rejection(error, 'grpc', incoming?.served);
      call.sendStatus({ code: status, details: body, metadata: add(new grpc.Metadata(), headers) });
    };

    const onReceiveMetadata = (metadata: Metadata, next: (metadata: Metadata) => void): void => {
      const certificate = call.getAuthContext().sslPeerCertificate;
      incoming = {
        method: 'POST',
        path,
        certificate: certificate && (certificate.raw ?? NO_CERTIFICATE),
        header: (name: string) => textOf(metadata, name),
        setHeader: (name: string, value: string) => setText(metadata, name, value),
        served: undefined,
      };
      const proceed = (result: Admitted): void => {
        admitted = result;
        if (ended) result.admission?.release();
        else inScope(() => next(metadata));
      };
      let result: Admitted | Promise<Admitted>;
      try {
        result = admit({ path, metadata }, incoming);
      } catch (error) {
        // grpc-js would let the error end the process.
        process.emitWarning(`the labels or lane function failed: ${String(error)}`, { type: 'QuorateWarning' });
        call.sendStatus({ code: grpc.status.INTERNAL, details: 'the server could not read the labels of the call' });
        return;
      }
      if (result instanceof Admitted) proceed(result);
      else result.then(proceed, reject);
    };

    return new grpc.ServerInterceptingCall(call, {
      sendMessage(message, next) {
        incoming?.served?.respond(grpc.status.OK, false, false);
        respond(message, next);
      },
      sendStatus(status, next) {
        const isMarked = status.metadata?.get(REFUSED_HEADER).length;
        const refused = isMarked ? native.refusalMark(status.code) : admitted?.mark(status.code);
        incoming?.served?.respond(status.code, false, Boolean(refused)).end();
        if (!refused) return respond(status, next);
        const { headers } = rejection({ code: 'resource_exhausted', refused }, 'grpc');
        respond({ ...status, metadata: add(status.metadata?.clone() ?? new grpc.Metadata(), headers) }, next);
      },
      start: (listen) =>
        listen({
          onReceiveMetadata,
          onReceiveMessage: (message, next) => inScope(() => next(message)),
          onReceiveHalfClose(next) {
            hasRequest = true;
            inScope(next);
          },
          // grpc-js calls this at the end of every call, not only of a cancelled one.
          onCancel() {
            ended = true;
            incoming?.served?.end();
            // Cancelling ends a handler that streams, but not one that works on its only response.
            if (hasRequest && !hasResponded && !responseStream) release = admitted?.abandon();
            else admitted?.admission?.release();
          },
        }),
    });
  };
}
