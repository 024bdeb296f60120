/** How long finished sagas, jobs, events and reviews are kept. A real shop would keep them for weeks or years. */
export const KEEP_MS = 10 * 60_000

/** Shorter than the default backoff, so that you can watch the shop recover from a fault. */
export const quickBackoffMs = (attempt: number): number => Math.min(250 * 2 ** attempt, 5_000)

/** The subscriptions must outlast the kills of the fault buttons, and Kafka's retention. */
export const SUBSCRIBE_OPTIONS = { crashes: 100, ifExpired: 'continue', backoffMs: quickBackoffMs } as const

/** Carries a visitor's session token, with which the visitor reads their own writes. */
export const SESSION_HEADER = 'dure-session'
