import type { Hono } from 'hono'

/** What a service of the shop returns when it has started. */
export interface Service {
  readonly app: Hono
  readonly subscriptions: readonly AsyncDisposable[]
}
