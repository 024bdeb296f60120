import { DureError } from '../../foundation/errors.ts'
import type { CallOptions, KeyValueStore } from './key-value-store.ts'

/** The format of the rows that this release reads and writes. A release that changes them raises it, and adds to `app/migrations.ts`. */
export const STORE_FORMAT = 9
/** The format of a store that has data and no format number. The releases up to 0.8.0 stored none. */
export const UNNUMBERED_FORMAT = 8

export interface StoredFormat {
  readonly format: number
  /** Whether a migration to `format` has begun and not finished. No process may use the store meanwhile. */
  readonly isMigrating: boolean
}

/** A store that is opened to be migrated. Its engine keeps the format outside the rows, and enforces it: see DESIGN.md. */
export interface MigrationTarget extends AsyncDisposable {
  /** Changes nothing. Returns undefined if the store has not been set up. */
  readFormat(call: CallOptions): Promise<StoredFormat | undefined>
  /** The number of processes whose session has not expired. It changes nothing, and works on every older format. */
  countSessions(call: CallOptions): Promise<number>
  /**
   * Marks the store as migrating to `STORE_FORMAT`, and brings the engine's own objects up to date. From then on, the store
   * refuses every process. Returns a client that is exempt, and is closed with the target. It can be called again after a crash.
   */
  beginMigration(call: CallOptions): Promise<KeyValueStore>
  /** Lets the processes of `STORE_FORMAT` use the store. */
  finishMigration(call: CallOptions): Promise<void>
}

export const isCurrentFormat = ({ format, isMigrating }: StoredFormat): boolean =>
  format === STORE_FORMAT && !isMigrating

/** Why this release cannot use a store. `store` is the subject of the message, such as `the schema "dure"`. */
export function formatError(store: string, { format }: StoredFormat): DureError {
  const found = `${store} has format ${format}, but this release of Dure uses format ${STORE_FORMAT}`
  const message =
    format > STORE_FORMAT
      ? `${found}: upgrade Dure`
      : format < STORE_FORMAT
        ? `${found}: stop the applications, take a backup, and run dure migrate`
        : `the migration of ${store} to format ${format} has not finished: wait for dure migrate, or run it again if it was interrupted`
  return new DureError('data-directory', message)
}
