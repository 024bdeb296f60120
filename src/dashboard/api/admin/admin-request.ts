/** A request in the terms that all frameworks share. */
export interface AdminRequest<Native> {
  /** The framework's own request, for `authorize` and `onAudit`. */
  readonly native: Native
  readonly method: string
  /** The percent-encoded path below the mount point, with the query. */
  readonly target: string
  readonly headers: Iterable<readonly [string, string]>
  /** Read only after the request has been authorized. */
  readonly body: () => AsyncIterable<Uint8Array>
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal
}

/** Rejects only with an error that `authorize` threw. */
export type AdminHandler<Native> = (request: AdminRequest<Native>) => Promise<Response>
