import { assert } from '../../../foundation/assert.ts'
import { type SessionId, sessionId } from '../../../foundation/ids.ts'
import { mark } from '../../../foundation/marks.ts'
import type { RowChange, Table } from '../../storage/table/table.ts'
import type { CommandResult } from '../../wire/command/command.ts'
import { decodeCommandResult, encodeCommandResult } from '../../wire/command/result-codec.ts'
import { LruList, type Used } from './lru-list.ts'
import { space, systemRowKey, viewOf } from './row.ts'

/** Log time after which a session that nobody used is gone. */
export const SESSION_IDLE_MS_MAX = 10 * 60_000
const SESSIONS_MAX = 100_000
/** Where there is no room, those that nobody used for so long make way: their clients open others with their next writes. */
const EVICTION_GRACE_MS = 60_000
/** From this protocol version on. */
const MAKES_WAY = 3
/** Responses that one session may have waiting for acknowledgement: more than a client has in flight. */
const RESPONSES_PER_SESSION_MAX = 16_384
/** All of a session is one row, which has to fit into one message of a snapshot. */
const RESPONSE_BYTES_PER_SESSION_MAX = 2 << 20

interface Session extends Used<Session> {
  readonly id: SessionId
  /** Log time of the last command. */
  usedMs: number
  /** All sequences below were acknowledged. */
  lowWater: number
  /** Encoded lazily: nearly every response is acknowledged and forgotten before a flush. */
  readonly responses: Map<number, CommandResult>
  /** By `weightOf`. */
  responseBytes: number
}

/**
 * Duplicate detection: `(session, sequence)` gives the response of the first time. Replicated state: it changes only
 * by applied commands, and its rows are part of every flush and snapshot (Ongaro's dissertation, section 6.3).
 *
 * Sessions live in memory; `writeDirty` turns the changed ones into rows just before the table is flushed, because
 * nearly all of their churn is gone by then.
 */
export class Sessions {
  readonly #sessions = new Map<SessionId, Session>()
  readonly #byUse = new LruList<Session>()
  readonly #dirty = new Set<SessionId>()
  readonly #idleMsMax: number
  readonly #acceptsExternal: boolean
  /** Where sessions are opened in another log: the largest id that was known here and is not any more. */
  #lastForgotten = sessionId(0)

  /**
   * `idleMsMax`: log time after which a session that nobody used is gone. `takesOthers`: sessions are opened in another log, and
   * begin here with their first command.
   */
  constructor(idleMsMax = SESSION_IDLE_MS_MAX, takesOthers = false) {
    this.#idleMsMax = idleMsMax
    this.#acceptsExternal = takesOthers
  }

  get size(): number {
    return this.#sessions.size
  }

  /** Reads all rows: after a start, and after a snapshot was installed. */
  load(table: Table): void {
    this.#sessions.clear()
    this.#byUse.clear()
    this.#dirty.clear()
    this.#lastForgotten = sessionId(0)
    const from = new Uint8Array([space.session])
    const to = new Uint8Array([space.session + 1])
    for (const row of table.scan(from, to)) {
      const session = decodeSession(row.key, row.value)
      // No session has the id 0.
      if (session.id === 0) this.#lastForgotten = sessionId(session.lowWater)
      else this.#sessions.set(session.id, session)
    }
    const byUse = [...this.#sessions.values()].sort((left, right) => left.usedMs - right.usedMs)
    for (const session of byUse) this.#byUse.add(session)
  }

  /** A new session, named by the index of the entry that opened it. False when too many are in use. */
  open(id: SessionId, logTimeMs: number, protocolVersion: number): boolean {
    for (;;) {
      const { oldest } = this.#byUse
      if (oldest === undefined || !this.#isExpired(oldest, logTimeMs)) break
      this.#remove(oldest)
    }
    if (this.#sessions.size >= SESSIONS_MAX) {
      const { usedMs } = this.#byUse.oldest!
      if (protocolVersion < MAKES_WAY || logTimeMs - usedMs <= EVICTION_GRACE_MS) return false
      // All of that moment: a node that restarted has lost their order, and must remove the same ones.
      while (this.#byUse.oldest?.usedMs === usedMs) this.#remove(this.#byUse.oldest)
    }
    assert(!this.#sessions.has(id), 'an entry opens one session')
    const session = newSession(id, logTimeMs, 1)
    this.#sessions.set(id, session)
    this.#byUse.add(session)
    this.#dirty.add(id)
    return true
  }

  /** Its client needs no more answers. Says whether it was there. */
  end(id: SessionId): boolean {
    const session = this.#sessions.get(id)
    if (session !== undefined) this.#remove(session)
    return session !== undefined
  }

  /** What a command of before was answered; undefined when it certainly did not run. Changes nothing. */
  responseTo(id: SessionId, sequence: number): CommandResult | undefined {
    const session = this.#sessions.get(id)
    if (session === undefined || sequence < session.lowWater) return { kind: 'session-expired' }
    return session.responses.get(sequence)
  }

  /**
   * What to answer without running the command: the remembered response of a retry, or why it may not run.
   * `undefined`: run it, then `remember`.
   */
  before(id: SessionId, sequence: number, lowWater: number, logTimeMs: number): CommandResult | undefined {
    if (this.#acceptsExternal) this.#begin(id, logTimeMs)
    const session = this.#sessions.get(id)
    if (session === undefined) return { kind: 'session-expired' }
    if (this.#isExpired(session, logTimeMs)) {
      this.#remove(session)
      return { kind: 'session-expired' }
    }
    session.usedMs = logTimeMs
    this.#byUse.used(session)
    this.#dirty.add(id)
    if (session.lowWater < lowWater) acknowledge(session, lowWater)
    if (sequence < session.lowWater) return { kind: 'session-expired' }
    const remembered = session.responses.get(sequence)
    if (remembered !== undefined) {
      mark('state-machine/retry-answered')
      return remembered
    }
    const { responses, responseBytes } = session
    if (responses.size >= RESPONSES_PER_SESSION_MAX || responseBytes >= RESPONSE_BYTES_PER_SESSION_MAX)
      return { kind: 'overloaded' }
    return undefined
  }

  remember(id: SessionId, sequence: number, result: CommandResult): void {
    const session = this.#sessions.get(id)
    assert(session !== undefined, 'a command runs within a live session')
    session.responses.set(sequence, result)
    session.responseBytes += weightOf(result)
  }

  /** Rows of the sessions that changed since the last call. */
  writeDirty(): RowChange[] {
    const changes: RowChange[] = []
    for (const id of this.#dirty) {
      const session = this.#sessions.get(id)
      changes.push({ key: systemRowKey(space.session, id), value: session && encodeSession(session) })
    }
    this.#dirty.clear()
    if (this.#lastForgotten > 0) {
      const forgotten = newSession(sessionId(0), 0, this.#lastForgotten)
      changes.push({ key: systemRowKey(space.session, 0), value: encodeSession(forgotten) })
    }
    return changes
  }

  /** One that was forgotten here must not begin again: a retry would happen twice. Its client opens another one, with a larger id. */
  #begin(id: SessionId, logTimeMs: number): void {
    if (!this.#sessions.has(id) && id > this.#lastForgotten) this.open(id, logTimeMs, MAKES_WAY)
  }

  #isExpired(session: Session, logTimeMs: number): boolean {
    return logTimeMs - session.usedMs > this.#idleMsMax
  }

  #remove(session: Session): void {
    this.#sessions.delete(session.id)
    this.#byUse.remove(session)
    this.#dirty.add(session.id)
    if (this.#acceptsExternal && session.id > this.#lastForgotten) this.#lastForgotten = session.id
  }
}

const newSession = (id: SessionId, usedMs: number, lowWater: number): Session => ({
  ...{ id, usedMs, lowWater, responses: new Map(), responseBytes: 0 },
  ...{ older: undefined, newer: undefined },
})

/** A client may state any number: what is walked through is what is there, or less. */
function acknowledge(session: Session, lowWater: number): void {
  if (lowWater - session.lowWater <= session.responses.size) {
    for (let sequence = session.lowWater; sequence < lowWater; sequence++) forget(session, sequence)
  } else {
    for (const sequence of session.responses.keys()) if (sequence < lowWater) forget(session, sequence)
  }
  session.lowWater = lowWater
}

function forget(session: Session, sequence: number): void {
  const result = session.responses.get(sequence)
  if (result === undefined) return
  session.responses.delete(sequence)
  session.responseBytes -= weightOf(result)
}

/** No less than what it takes in the row. */
function weightOf(result: CommandResult): number {
  if (result.kind === 'claim-applied') return 64 + 3 * result.counts.length
  return 64 + (result.kind === 'comparison-failed' ? 8 * result.found.length : 0)
}

function encodeSession(session: Session): Uint8Array {
  const parts: Uint8Array[] = []
  let sizeBytes = 16
  for (const [sequence, result] of session.responses) {
    const encoded = encodeCommandResult(result)
    const header = new Uint8Array(12)
    viewOf(header).setFloat64(0, sequence)
    viewOf(header).setUint32(8, encoded.length)
    parts.push(header, encoded)
    sizeBytes += header.length + encoded.length
  }
  const bytes = new Uint8Array(sizeBytes)
  viewOf(bytes).setFloat64(0, session.usedMs)
  viewOf(bytes).setFloat64(8, session.lowWater)
  let offset = 16
  for (const part of parts) {
    bytes.set(part, offset)
    offset += part.length
  }
  return bytes
}

function decodeSession(key: Uint8Array, bytes: Uint8Array): Session {
  const view = viewOf(bytes)
  const responses = new Map<number, CommandResult>()
  let responseBytes = 0
  let offset = 16
  while (offset < bytes.length) {
    const sequence = view.getFloat64(offset)
    const length = view.getUint32(offset + 8)
    const result = decodeCommandResult(bytes.slice(offset + 12, offset + 12 + length))
    responses.set(sequence, result)
    responseBytes += weightOf(result)
    offset += 12 + length
  }
  return {
    id: sessionId(viewOf(key).getFloat64(1)),
    usedMs: view.getFloat64(0),
    lowWater: view.getFloat64(8),
    responses,
    responseBytes,
    older: undefined,
    newer: undefined,
  }
}
