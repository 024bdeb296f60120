import type { BreakerState } from '../../blocks/service/policy/breaker.ts'
import type { AuditRecord } from '../../ports/access/audit.ts'
import type { RedactedUser } from '../../ports/access/user.ts'
import type { KeyspaceSettings } from '../../ports/key-value/keyspace-settings.ts'
import type { PrimarySettings } from '../../ports/key-value/primary-settings.ts'
import type { SplitSettings } from '../../ports/key-value/split-settings.ts'
import type { DatabaseServer } from '../../ports/sql/database-server.ts'

/** What a test or a fault on purpose came to, for people who look at the cluster that it struck. */
export interface VerdictRecord {
  readonly fromMs: number
  readonly toMs: number
  /** `bank`, or `order killed`. */
  readonly what: string
  readonly verdict: 'good' | 'bad' | 'unknown'
}

/** What people are shown of a store, by kind. Times are in milliseconds since 1970. */
export interface Contents {
  /** The keys of one with settings are not in the log of the cluster. */
  readonly keyspaces: { readonly name: string; readonly hasSettings?: true }
  readonly locks: LockContents
  readonly elections: LockContents
  readonly queues: {
    readonly name: string
    readonly waiting: number
    readonly delayed: number
    readonly running: number
    /** Dead letters. */
    readonly failed: number
    /** When the oldest one that waits could have begun. */
    readonly oldestAtMs?: number
    readonly isPaused: boolean
    /** More were there than one look counts. */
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
    /** With its id: `trip/o-17`. */
    readonly name: string
    readonly state: string
    readonly startedAtMs: number
    readonly endedAtMs?: number
    /** When it goes on by itself. */
    readonly dueAtMs?: number
    readonly waitsFor: readonly string[]
    readonly error?: string
    /** The id of the trace that its steps belong to. */
    readonly trace?: string
  }
  /** Keyspaces that are kept in a way of their own. */
  readonly placements: {
    readonly name: string
    readonly settings: KeyspaceSettings | PrimarySettings | SplitSettings
  }
  readonly services: {
    readonly name: string
    readonly processes: readonly { readonly url: string; readonly by: string; readonly since: number }[]
    /** Where callers send nothing, or try again whether they can. */
    readonly breakers: readonly {
      /** A guard has neither a URL nor a route. */
      readonly url: string | undefined
      readonly route: string | undefined
      readonly state: BreakerState
      /** The process that calls. */
      readonly by: string
    }[]
  }
  readonly databases: { readonly name: string; readonly servers: readonly DatabaseServer[] }
  /** Of tests and faults on purpose, the newest first. */
  readonly verdicts: VerdictRecord & { readonly name: string }
  readonly users: RedactedUser & { readonly name: string }
  /** The newest first. */
  readonly audit: AuditRecord & { readonly name: string }
  /** Of the saga that is asked for, in the order in which they were begun. */
  readonly steps: {
    readonly name: string
    readonly state: string
    readonly beganAtMs: number
    readonly endedAtMs?: number
    readonly failures: number
    readonly error?: string
    /** When it is tried again, or goes on. */
    readonly dueAtMs?: number
  }
  /** Of the queue, or the group of readers, that is asked for. */
  readonly letters: {
    readonly name: string
    /** By which people know it. */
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
  /** There are more, after the last of these. */
  readonly hasMore: boolean
}
