// The seal of `dure copy`. Its message is its only record, so programs and later commands read the same thing.

import { serverNameOf } from '../../drivers/postgres/postgres-url.ts'
import { isUserError } from '../../drivers/postgres/server-errors.ts'
import { CopySession, type SchemaAddress, serverError } from '../../engines/postgres/copy/copy-session.ts'
import { lockKeySql } from '../../engines/postgres/schema/lock-function.ts'
import { catalogNameOf } from '../../engines/postgres/schema/store-schemas.ts'
import { seal, unsealSql } from '../../engines/postgres/seal.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Target } from './target.ts'

export interface SealState {
  /** The target, as `destinationOf` describes it. */
  readonly destination: string
  /** Recorded before the target opens. Without it, no copy with this seal has produced a writable store. */
  readonly hasMoved: boolean
}

const messageOf = ({ destination, hasMoved }: SealState): string =>
  `this store ${hasMoved ? 'has moved' : 'is being copied'} to ${destination}, and was sealed by dure copy`
const MESSAGE = /'this store (has moved|is being copied) to (.*), and was sealed by dure copy'/s

/** Describes a target without credentials, and without the `$` that could end the quoted body of an SQL function. */
export function destinationOf(target: Target): string {
  const text =
    target.kind === 'postgres'
      ? `the schema ${target.schema} of ${serverNameOf(target.url)}`
      : `the directory ${target.path}`
  return text.replaceAll('$', '%24')
}

/** Reads and changes the seal of a PostgreSQL source. While it is open, no other command can change that seal. */
export class SourceSeal implements AsyncDisposable {
  readonly #session: CopySession
  readonly #schema: string
  #state: SealState | undefined

  private constructor(session: CopySession, schema: string) {
    this.#session = session
    this.#schema = schema
  }

  /** Errors: `invalid` if there is no store, if it is one of `openStores`, or if another command uses its seal. */
  static async open(address: SchemaAddress): Promise<SourceSeal> {
    const opened = new SourceSeal(await CopySession.open(address), address.schema)
    try {
      await opened.#load()
      return opened
    } catch (error) {
      await opened[Symbol.asyncDispose]()
      throw error
    }
  }

  get name(): string {
    return this.#session.name
  }

  /** Undefined if the store is open. A seal whose outcome is unknown counts as set. */
  get state(): SealState | undefined {
    return this.#state
  }

  /** Seals the store, or changes the message of its seal. */
  async set(state: SealState, signal: AbortSignal): Promise<void> {
    const before = this.#state
    this.#state = state
    try {
      await seal(this.#session.run, { schema: this.#schema, message: messageOf(state) }, '', signal)
    } catch (cause) {
      if (cause instanceof DureError || isUserError(cause)) this.#state = before
      throw serverError(`${this.name} could not be sealed`, cause)
    }
  }

  async remove(): Promise<void> {
    await this.#session.query(unsealSql(this.#schema))
    this.#state = undefined
  }

  /** The time until every lease has expired, unless one is renewed. */
  leasesLeftMs(): Promise<number> {
    return this.#session.number(
      `select ceil(1000 * greatest(0, extract(epoch from max(due) - clock_timestamp()))) from ${this.#session.schema}.lease`,
    )
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#session.close()
  }

  async #load(): Promise<void> {
    const session = this.#session
    const refuse = (message: string): never => {
      throw new DureError('invalid', message)
    }
    if (!(await session.hasTable('state')))
      refuse(`there is no Dure store in ${this.name}: check the database and --from-schema`)
    // A move would undo this seal, and --unseal would open a copy that a move has left behind.
    const [, prefix] = /^(.+)_\d+$/.exec(this.#schema) ?? []
    const catalog = prefix && `"${catalogNameOf(prefix)}".store_layout`
    if (catalog && (await session.number('select count(to_regclass($1))', [catalog])) > 0)
      refuse(
        `${this.name} is a store of openStores, which seals it itself: use dure stores move, or copy it with --rehearsal`,
      )
    const lock = `select pg_try_advisory_lock(${lockKeySql(`'seal ${this.#schema}'`)})::int`
    if ((await session.number(lock)) === 0)
      refuse(`another dure copy is using the seal of ${this.name}: wait for it to end`)
    const [trigger] = await session.query('select prosrc from pg_proc where oid = to_regprocedure($1)', [
      `${session.schema}.sealed()`,
    ])
    const [, verb, quoted] = MESSAGE.exec(String(trigger?.prosrc)) ?? []
    if (quoted !== undefined)
      this.#state = { destination: quoted.replaceAll("''", "'"), hasMoved: verb === 'has moved' }
  }
}
