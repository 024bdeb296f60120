import { type Dure, open } from 'dure'
import { postgres } from 'dure/engines/postgres'
import { wrap } from './terminal.ts'

/** The store's location: cluster addresses, or a PostgreSQL URL. */
type StoreAddress = readonly string[]

const isPostgres = (address: StoreAddress): boolean => /^postgres(ql)?:/.test(address[0] ?? '')

/**
 * Logs only each entry's message, so that stack traces do not clutter the demo. An application would pass pino, or keep the
 * default.
 */
const logLine = (_fields: unknown, message: string): void => console.error(`${wrap(message, '     log: ')}\n`)
const logger = { warn: logLine, error: logLine }

export const openAt = (address: StoreAddress, { tracing = false } = {}): Promise<Dure> =>
  open({
    ...(isPostgres(address) ? { engine: postgres({ url: address[0]! }) } : { connect: address }),
    logger,
    tracing,
  })

/** Selects this store for a child process. A URL is not an argument, because every user of the machine could see its password. */
export const selectStore = (
  address: StoreAddress,
): { readonly flags: readonly string[]; readonly env: NodeJS.ProcessEnv } =>
  isPostgres(address)
    ? {
        flags: ['--postgres', 'env:TRAVEL_DATABASE_URL'],
        env: { ...process.env, TRAVEL_DATABASE_URL: address[0] },
      }
    : { flags: ['--connect', address.join(',')], env: process.env }
