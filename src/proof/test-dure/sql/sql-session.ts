import { CLAIM_LOST, CLAIM_LOST_MESSAGE } from '../../../engines/postgres/schema/fence.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { beginVirtualWait } from '../running-code.ts'
import { AttachedWrites } from './attached-writes.ts'
import type { Statement } from './memory-socket.ts'
import { errorReply, type Reply } from './messages.ts'
import { FIRST_USER_OID, type TestDatabase } from './test-database.ts'

/** How long, in virtual time, a statement waits for a transaction that sends nothing. */
const WAIT_MS_MAX = 60_000
const FEATURE_NOT_SUPPORTED = '0A000'
export const COMMIT = /^(commit|end)(\s+(work|transaction))?(\s+and(\s+no)?\s+chain)?[\s;]*$/i
/** These would wait forever: for data from the client, for the virtual clock, or for a notification. */
const BLOCKING = /^listen\b|\bcopy\b[^;]*\bfrom\s+stdin\b|\bpg_sleep\w*\s*\(/i
/** This changes whenever a transaction that has written ends. */
const NEXT_XID = 'select pg_snapshot_xmax(pg_current_snapshot())'
const HOLDS_NOTHING = `select pg_current_xact_id_if_assigned() is null and not exists (select from pg_locks where locktype = 'advisory')`
/** The application's functions that may change a setting, such as the tenant for row-level security. */
const VOLATILE_FUNCTIONS = `select string_agg(lower(proname), ' ') from pg_proc where oid >= ${FIRST_USER_OID} and provolatile = 'v'`
/** The command tags of statements that a transaction can run and still yield the session. */
const TAGS = {
  setting: /^(BEGIN|START TRANSACTION|SET|SAVEPOINT|RELEASE)$/,
  reading: /^(SELECT \d+|[A-Z 0]+ 0)$/,
}

export interface Connection {
  readonly isPaused: () => boolean
  isClosed: boolean
  transaction?: OpenTransaction | undefined
}

interface OpenTransaction {
  readonly connection: Connection
  readonly statements: string[]
  /** The position of the store when it began. */
  readonly storeCommit: number
  /** The position of the database when it got the session. */
  nextXid?: string | undefined
  /** The statements that restore it after it has yielded the session. Undefined if none can. */
  settings: Buffer[] | undefined
  isAborted?: boolean
}

export interface Executed extends Reply {
  /** Whether the statement committed a transaction that has written. */
  readonly hasChanged?: boolean
}

/** Shares PGlite's only session between connections. A transaction has it from its first write or lock to its end, and the others wait. */
export class SqlSession {
  readonly database: TestDatabase
  readonly writes: AttachedWrites
  readonly #model: ReferenceModel
  readonly #deadline: (delayMs: number, fire: () => void) => Timer
  readonly #waiters = new Set<() => void>()
  readonly #blocked = new Map<Connection, Statement>()
  #open: OpenTransaction | undefined
  #failure: DureError | undefined
  #isClosed = false

  constructor(
    database: TestDatabase,
    model: ReferenceModel,
    deadline: (delayMs: number, fire: () => void) => Timer,
  ) {
    this.database = database
    this.writes = new AttachedWrites(model)
    this.#model = model
    this.#deadline = deadline
  }

  /** Whether the open transaction has no write, lock or snapshot, so that it can be rolled back and begun again later. */
  get canYield(): boolean {
    const { database } = this
    if (this.#open?.settings === undefined) return false
    if (database.run('show transaction_isolation') !== 'read committed') return false
    if (database.run(HOLDS_NOTHING) !== 't') return false
    const called = this.#open.statements
      .join()
      .toLowerCase()
      .match(/\w+(?="?\s*\()/g)
    return (
      called === null ||
      !database
        .run(VOLATILE_FUNCTIONS)!
        .split(' ')
        .some((name) => called.includes(name))
    )
  }

  isHeldBy(connection: Connection): boolean {
    return this.#open?.connection === connection
  }

  /** Waits until the open transaction runs a statement or ends. Returns false after the timeout. */
  progress(timeoutMs: number): Promise<boolean> {
    return new Promise<boolean>((resolve) => {
      const end = (hasProgressed = true): void => {
        this.#waiters.delete(end)
        timer.cancel()
        resolve(hasProgressed)
      }
      const timer = this.#deadline(timeoutMs, () => end(false))
      this.#waiters.add(end)
    }).finally(beginVirtualWait())
  }

  async execute(connection: Connection, statement: Statement): Promise<Executed> {
    while (this.#open !== undefined && this.#open.connection !== connection && !connection.isClosed) {
      if (this.canYield) {
        this.database.run('rollback')
        this.#open = undefined
        break
      }
      this.#blocked.set(connection, statement)
      const mayContinue = (await this.progress(WAIT_MS_MAX)) || this.#open?.connection.isPaused() !== false
      this.#blocked.delete(connection)
      if (!mayContinue) return this.#refuseBlocked(statement)
    }
    if (this.#isClosed || connection.isClosed)
      return errorReply('08003', 'the test has ended: await each query')
    const withoutStrings = statement.text.replace(/'[^']*'/g, '')
    if (!statement.isPartial && !BLOCKING.test(withoutStrings)) return this.#run(connection, statement)
    this.#rollBack()
    connection.transaction = undefined
    return this.refuse(
      `"${statement.text}" needs a cursor, COPY FROM STDIN, LISTEN or pg_sleep, which are not simulated: use testPostgres`,
    )
  }

  /** Returns the first refusal since the last call. It fails the test even if the application has caught its error. */
  takeFailure(): DureError | undefined {
    const failure = this.#failure
    this.#failure = undefined
    return failure
  }

  refuse(text: string): Reply {
    this.#failure ??= new DureError('unsupported', text)
    return errorReply(FEATURE_NOT_SUPPORTED, text)
  }

  disconnect(connection: Connection): void {
    connection.isClosed = true
    this.#blocked.delete(connection)
    if (this.isHeldBy(connection)) this.#rollBack()
  }

  /** Records a failure if a statement is still waiting. */
  checkNoneBlocked(): void {
    for (const statement of this.#blocked.values()) this.#refuseBlocked(statement)
  }

  close(): void {
    this.#isClosed = true
    this.#rollBack()
  }

  #run(connection: Connection, { bytes, text }: Statement): Executed {
    const { database, writes } = this
    const open = this.#open ?? this.#begin(connection)
    open.statements.push(text)
    const isCommit = COMMIT.test(text)
    // The COMMIT of an aborted transaction rolls back without an error.
    if (isCommit && !open.isAborted && !writes.areClaimsHeld()) {
      this.#rollBack()
      return errorReply(CLAIM_LOST, CLAIM_LOST_MESSAGE)
    }
    if (!open.isAborted && text.includes('dure_test.attach'))
      database.run(`set dure_test.is_stale = ${this.#model.position().commit !== open.storeCommit}`)
    const reply = database.send(bytes)
    const hasCommitTag = reply.tags.includes('COMMIT')
    if (hasCommitTag && !isCommit && open.statements.length > 1)
      this.refuse(
        `"${text}" commits an open transaction, which is only simulated for a COMMIT that is sent alone`,
      )
    if (hasCommitTag) writes.commit()
    const isAutocommit = reply.status === 'I' && open.statements.length === 1 && reply.error === undefined
    const hasChanged =
      (hasCommitTag || isAutocommit) && reply.status !== 'E' && database.run(NEXT_XID) !== open.nextXid
    open.isAborted = reply.status === 'E'
    if (TAGS.setting.test(reply.tags.join()) || /\b(set_config|pg_notify)\b/i.test(text))
      open.settings?.push(bytes)
    else if (!TAGS.reading.test(reply.tags.join())) open.settings = undefined
    if (open.isAborted) open.settings = undefined
    if (reply.status === 'I') this.#end()
    // Unlike a SELECT, SHOW takes no snapshot, so SET TRANSACTION can still follow.
    if (reply.status === 'T') writes.update(database.run('show dure_test.writes')!.split(' ').slice(1))
    for (const wake of this.#waiters) wake()
    return { ...reply, hasChanged }
  }

  #begin(connection: Connection): OpenTransaction {
    const storeCommit = this.#model.position().commit
    connection.transaction ??= { connection, statements: [], storeCommit, settings: [] }
    this.#open = connection.transaction
    this.#open.nextXid = this.database.run(NEXT_XID)
    for (const bytes of this.#open.settings!) this.database.send(bytes)
    return this.#open
  }

  #rollBack(): void {
    if (this.#open !== undefined) this.database.run('rollback')
    this.#end()
  }

  #end(): void {
    if (this.#open !== undefined) this.#open.connection.transaction = undefined
    this.#open = undefined
    this.writes.update([])
    for (const wake of this.#waiters) wake()
  }

  #refuseBlocked({ text }: Statement): Reply {
    const last = this.#open?.statements.findLast((each) => !each.includes('pg_current_xact_id'))
    return this.refuse(
      `"${text}" waited for another SQL transaction, which stayed open after "${last}". PGlite has one session: ` +
        'run the statement in that transaction or after it, advance the clock if it sleeps, or use testPostgres',
    )
  }
}
