/** A framework-independent view of an HTTP request to the admin console. */
export interface AdminRequest<Native> {
  /** The framework's own request, for `authorize` and `onAudit`. */
  readonly native: Native
  readonly method: string
  /** The percent-encoded path below the mount point, with the query. */
  readonly target: string
  readonly headers: Iterable<readonly [string, string]>
  /** Read only after the request has been authorized. */
  readonly body: () => AsyncIterable<Uint8Array>
  /** Whether a middleware has consumed the body, so that `body` may yield other bytes than the client sent. */
  readonly wasBodyRead?: (() => boolean) | undefined
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal
}

/** Handles a request to the admin console. The promise rejects only if the `authorize` callback throws. */
export type AdminHandler<Native> = (request: AdminRequest<Native>) => Promise<Response>

export const urlOfTarget = (target: string): URL => new URL(`http://localhost/${target.replace(/^\//, '')}`)
