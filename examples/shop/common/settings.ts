/** How long finished sagas, jobs, events and reviews are kept. A real shop would keep them for weeks or years. */
export const KEEP_MS = 10 * 60_000

/** Options for subscriptions that must outlast any outage, the kills of the fault buttons, and Kafka's retention. */
export const UNTIL_DONE = {
  retryForMs: 365 * 24 * 60 * 60_000,
  crashes: 100,
  ifExpired: 'continue',
  backoffMs: (attempt: number): number => Math.min(250 * 2 ** attempt, 5_000),
} as const

/** Carries a visitor's session token, with which the visitor reads their own writes. */
export const SESSION_HEADER = 'dure-session'
