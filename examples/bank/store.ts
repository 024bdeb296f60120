import { type Dure, open } from 'dure'
import { postgres } from 'dure/engines/postgres'

/** Opens the store at the addresses of a cluster, or at a PostgreSQL URL. */
export function openAt(addresses: readonly string[]): Promise<Dure> {
  const [url = ''] = addresses
  return open(/^postgres(ql)?:/.test(url) ? { engine: postgres({ url }) } : { connect: addresses })
}
