import type { DatabaseServer } from '../../ports/sql/database-server.ts'
import type { SqlSessions } from './sql-sessions.ts'

export interface Limits {
  readonly lagMs: number
  readonly waitMs: number
  /** How long to search for a primary. */
  readonly connectMs: number
}

/** What the database user's privileges may cause in a later failover, with the remedy, by log event. */
export type FailoverRisks = Map<'read-only-bypassed' | 'promotion-hidden', string>

export type StatusListener = (
  database: string,
  servers: readonly DatabaseServer[],
  risks: FailoverRisks,
) => void

export interface ServersDependencies {
  readonly sessions: SqlSessions
  readonly limits: Limits
  /** How many of the servers are listed as the primary (default 1). A PostgreSQL URL may name several hosts. */
  readonly primaryCount?: number
  /** Called with the status of the servers after each poll. */
  readonly onStatus: StatusListener
  readonly onOpenTransaction: ((database: string) => void) | undefined
  readonly onPinnedRead: ((database: string) => void) | undefined
}
