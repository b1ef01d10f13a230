/**
 * Joins a caller's signal with an attempt's own. `AbortSignal.any` would leave an entry on the caller's signal for good,
 * and would let a timeout signal be collected before it fires.
 */

type Follower = WeakRef<AbortController>;

/** A caller's signal has one listener for all its calls, and none without a call. */
const followers = new WeakMap<AbortSignal, Set<Follower>>();
/** The objects that live as long as a joined signal does. */
const sources = new WeakMap<AbortSignal, [AbortController, AbortSignal]>();

function abortFollowers(this: AbortSignal): void {
  for (const follower of followers.get(this) ?? []) follower.deref()?.abort(this.reason);
}

/** Refers weakly to the caller's signal too, because its other listeners may refer to the response. */
const collected = new FinalizationRegistry<[WeakRef<AbortSignal>, Follower]>(([signal, follower]) => {
  const own = signal.deref();
  const remaining = own && followers.get(own);
  remaining?.delete(follower);
  if (remaining?.size === 0) own?.removeEventListener('abort', abortFollowers);
});

/** The result follows `own` only while it is reachable, so keep it for as long as the response's body. */
export function either(own: AbortSignal, expiry: AbortSignal): AbortSignal {
  if (own.aborted) return own;
  const controller = new AbortController();
  const follower = new WeakRef(controller);
  sources.set(controller.signal, [controller, own]);
  followers.set(own, (followers.get(own) ?? new Set()).add(follower));
  collected.register(controller, [new WeakRef(own), follower]);
  own.addEventListener('abort', abortFollowers);
  expiry.addEventListener('abort', () => controller.abort(expiry.reason));
  return controller.signal;
}
