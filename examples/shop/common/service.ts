import type { Hono } from 'hono'

export const serviceNames = ['user', 'catalogue', 'order', 'payment'] as const
export type ServiceName = (typeof serviceNames)[number]

export interface Service {
  readonly app: Hono
  /**
   * Each function starts a worker, which `dure.close()` stops. Starting one needs a majority of the nodes, so the
   * routes are served first: some of them also work during a network partition.
   */
  readonly workers: readonly (() => unknown)[]
}
