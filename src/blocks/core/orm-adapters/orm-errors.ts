/** The properties in which the ORMs keep the details of a failed statement. */
interface OrmError {
  readonly code?: unknown
  readonly message?: string
  /** Sequelize. */
  readonly original?: unknown
  /** Prisma 8, which has the driver's error in `cause`. */
  readonly sqlState?: unknown
  readonly cause?: unknown
  /** Prisma 7. */
  readonly meta?: {
    readonly driverAdapterError?: {
      readonly cause?: { readonly originalCode?: string; readonly originalMessage?: string }
    }
  }
}

const detailsOf = (error: unknown): OrmError => (error ?? {}) as OrmError

/** Unwraps an ORM's error, so that `code` is the SQLSTATE with every library. */
export function driverErrorOf(error: unknown): unknown {
  const { original, sqlState, cause, meta } = detailsOf(error)
  const { originalCode: code, originalMessage } = meta?.driverAdapterError?.cause ?? {}
  if (code !== undefined) return Object.assign(new Error(originalMessage, { cause: error }), { code })
  return original ?? (sqlState === undefined ? undefined : cause) ?? error
}

/**
 * Whether Prisma 7, postgres.js or Kysely rejected a statement because its transaction has ended. Their transaction
 * objects do not show that state.
 */
export function isEndedTransaction(error: unknown): boolean {
  const { code, message = '' } = detailsOf(error)
  return (
    code === 'P2028' || code === 'UNSAFE_TRANSACTION' || /^Transaction (is already|was aborted)/.test(message)
  )
}

/** Whether a driver's error comes from MySQL, MariaDB or SQLite. */
export const isOtherDatabase = (error: unknown): boolean =>
  /^(ER|SQLITE)_/.test(String(detailsOf(error).code))
