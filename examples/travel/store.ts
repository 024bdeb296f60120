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

/** The command-line flags that select this store. */
export const flagsOf = (address: StoreAddress): readonly string[] => [
  isPostgres(address) ? '--postgres' : '--connect',
  address.join(','),
]
