/** The gRPC server interceptor: admission, and the context for outgoing calls. */

import type { Metadata, ServerInterceptor } from '@grpc/grpc-js';
import type { Client } from '../../client.js';
import { REFUSED_HEADER } from '../attempts.js';
import { type Admitted, type MiddlewareOptions, NO_CERTIFICATE, provider, rejection } from '../provider.js';
import { type Grpc, setText, textOf } from './call.js';

/** An incoming call, as the `labels` and `lane` functions see it. */
export interface IncomingCall {
  /** `/package.Service/Method` */
  path: string;
  metadata: Metadata;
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
  const admit = provider(client, service, options);
  return ({ path, responseStream }, call) => {
    let admitted: Admitted | undefined;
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
      const { status, headers, body } = rejection(error, 'grpc');
      const metadata = new grpc.Metadata();
      for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
      call.sendStatus({ code: status, details: body, metadata });
    };

    const onReceiveMetadata = (metadata: Metadata, next: (metadata: Metadata) => void): void => {
      const certificate = call.getAuthContext().sslPeerCertificate;
      const incoming = {
        method: 'POST',
        path,
        certificate: certificate && (certificate.raw ?? NO_CERTIFICATE),
        header: (name: string) => textOf(metadata, name),
        setHeader: (name: string, value: string) => setText(metadata, name, value),
      };
      try {
        admit({ path, metadata }, incoming).then((result) => {
          admitted = result;
          if (ended) result.admission?.release();
          else inScope(() => next(metadata));
        }, reject);
      } catch (error) {
        // grpc-js would let the error end the process.
        process.emitWarning(`the labels or lane function failed: ${String(error)}`, { type: 'QuorateWarning' });
        call.sendStatus({ code: grpc.status.INTERNAL, details: 'the server could not read the labels of the call' });
      }
    };

    return new grpc.ServerInterceptingCall(call, {
      sendMessage: respond,
      sendStatus(status, next) {
        const mark = admitted?.mark(status.code);
        if (!mark || status.metadata?.get(REFUSED_HEADER).length) return respond(status, next);
        const metadata = status.metadata?.clone() ?? new grpc.Metadata();
        metadata.set(REFUSED_HEADER, mark);
        respond({ ...status, metadata }, next);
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
            // Cancelling ends a handler that streams, but not one that works on its only response.
            if (hasRequest && !hasResponded && !responseStream) release = admitted?.abandon();
            else admitted?.admission?.release();
          },
        }),
    });
  };
}
