import type { BreakerState } from '../../blocks/service/policy/breaker.ts'
import type { AuditRecord } from '../../ports/access/audit.ts'
import type { RedactedUser } from '../../ports/access/user.ts'
import type { KeyspaceSettings } from '../../ports/key-value/keyspace-settings.ts'
import type { PrimarySettings } from '../../ports/key-value/primary-settings.ts'
import type { SplitSettings } from '../../ports/key-value/split-settings.ts'
import type { DatabaseServer } from '../../ports/sql/database-server.ts'

/** The result of a test or an injected fault, for the dashboard of the affected cluster. */
export interface VerdictRecord {
  readonly fromMs: number
  readonly toMs: number
  /** The subject, such as `bank` or `order killed`. */
  readonly what: string
  readonly verdict: 'good' | 'bad' | 'unknown'
}

/** The items that `/v1/contents` returns, by kind. Times are Unix milliseconds. */
export interface Contents {
  /** A keyspace with settings stores its keys outside the cluster's main log. */
  readonly keyspaces: { readonly name: string; readonly hasSettings?: true }
  readonly locks: LockContents
  readonly elections: LockContents
  readonly queues: {
    readonly name: string
    readonly waiting: number
    readonly delayed: number
    readonly running: number
    /** Number of dead letters. */
    readonly failed: number
    /** When the oldest waiting job became ready to run. */
    readonly oldestAtMs?: number
    readonly isPaused: boolean
    /** True if the counts are lower bounds, because the scan reached its row limit. */
    readonly isPart: boolean
  }
  readonly topics: {
    readonly name: string
    readonly events: number
    readonly groups: readonly {
      readonly name: string
      readonly members: number
      readonly events: number
      readonly oldestAtMs?: number | undefined
      readonly deadLetters: number
    }[]
  }
  readonly schedules: {
    readonly name: string
    readonly when: string
    readonly dueAt: number
    readonly begunAt?: number
    readonly by?: string
    readonly last?: { readonly begunAt: number; readonly durationMs: number; readonly error?: string }
  }
  readonly sagas: {
    /** The saga's name and id, such as `trip/o-17`. */
    readonly name: string
    readonly state: string
    readonly startedAtMs: number
    readonly endedAtMs?: number
    /** When it will next resume on a timer. */
    readonly dueAtMs?: number
    readonly waitsFor: readonly string[]
    readonly error?: string
    /** The id of the trace that its steps belong to. */
    readonly trace?: string
  }
  /** Keyspaces that were created with replication or sharding settings. */
  readonly placements: {
    readonly name: string
    readonly settings: KeyspaceSettings | PrimarySettings | SplitSettings
  }
  readonly services: {
    readonly name: string
    readonly processes: readonly { readonly url: string; readonly by: string; readonly since: number }[]
    /** The callers' circuit breakers that are open or half-open. */
    readonly breakers: readonly {
      /** The breaker of a standalone resilience policy has neither a URL nor a route. */
      readonly url: string | undefined
      readonly route: string | undefined
      readonly state: BreakerState
      /** The calling process. */
      readonly by: string
    }[]
  }
  readonly databases: { readonly name: string; readonly servers: readonly DatabaseServer[] }
  /** Results of tests and injected faults, newest first. */
  readonly verdicts: VerdictRecord & { readonly name: string }
  readonly users: RedactedUser & { readonly name: string }
  /** Audit records, newest first. */
  readonly audit: AuditRecord & { readonly name: string }
  /** The steps of the requested saga, in the order in which they started. */
  readonly steps: {
    readonly name: string
    readonly state: string
    readonly beganAtMs: number
    readonly endedAtMs?: number
    readonly failures: number
    readonly error?: string
    /** When the step will be retried or resumed. */
    readonly dueAtMs?: number
  }
  /** The dead letters of the requested queue or consumer group. */
  readonly letters: {
    readonly name: string
    /** The key to display. */
    readonly key: string
    readonly attempts: number
    readonly error: string
    readonly failedAtMs: number
    readonly data: string
  }
}

interface LockContents {
  readonly name: string
  readonly holders: readonly { readonly by: string; readonly since: number }[]
  readonly waiting: readonly { readonly by: string; readonly since: number }[]
}

export type ContentsKind = keyof Contents

export interface ContentsPage<Kind extends ContentsKind> {
  readonly items: readonly Contents[Kind][]
  /** Whether more items follow the last one. */
  readonly hasMore: boolean
}
