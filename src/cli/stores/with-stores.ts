import { connectStores } from '../../app/stores/connect-stores.ts'
import type { Stores } from '../../app/stores/stores.ts'
import type { CommandContext } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { findStores } from './find-stores.ts'
import { type StoreServers, serversOf } from './servers.ts'

/** Opens all stores on the servers that the options name, calls `run`, and closes them. It never creates stores. */
export async function withStores<Result>(
  { shell }: CommandContext,
  options: GlobalOptions,
  command: string,
  run: (stores: Stores<undefined>, named: StoreServers) => Promise<Result>,
): Promise<Result> {
  const named = serversOf(shell.env, options, command)
  // The stores close the directory.
  const { directory, count } = await findStores(named)
  const stores = await connectStores({ ...named, count, setup: () => undefined }, directory)
  try {
    return await run(stores, named)
  } finally {
    await stores.close({ timeoutMs: 0 })
  }
}
