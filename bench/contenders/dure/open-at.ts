import { type Dure, open } from '../../../src/entries/index.ts'

/** Opens a PostgreSQL URL, or the comma-separated addresses of a cluster. */
export async function openAt(address: string): Promise<Dure> {
  if (!address.startsWith('postgres')) return open({ connect: address.split(',') })
  const { postgres } = await import('../../../src/entries/postgres.ts')
  return open({ engine: postgres({ url: address }) })
}
