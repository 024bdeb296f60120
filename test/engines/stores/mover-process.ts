// Rebalances. At the step `stopAt` of its first move, it prints a line, and stands still until its input ends.
import { readFileSync, writeSync } from 'node:fs'
import { registerHooks } from 'node:module'

export interface MoverOptions {
  readonly servers: Readonly<Record<string, string>>
  readonly without?: readonly string[]
  readonly stopAt?: string
  readonly omitsSeal?: boolean
}

const { servers, without, stopAt, omitsSeal }: MoverOptions = JSON.parse(process.argv[2]!)

/** The comparison of checksums goes too, because it would notice most writes to the source, and undo the move. */
const MUTATIONS = {
  'seal.ts': [/\$\{sealSql\(sealing, waitMs\)\}/, ''],
  'move-store.ts': [/compareChecksums\(await original,/, '(await original, 0, '],
} as const

if (omitsSeal) {
  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context)
      const [, mutation] = Object.entries(MUTATIONS).find(([file]) => url.endsWith(`/${file}`)) ?? []
      if (mutation === undefined) return loaded
      const source = String(loaded.source)
      if (!mutation[0].test(source)) throw new Error(`${url} has nothing like ${mutation[0]}`)
      return { ...loaded, source: source.replace(mutation[0], mutation[1]) }
    },
  })
}

const { openOrderStores } = await import('./order-stores.ts')
await using stores = await openOrderStores(servers)
let hasStopped = false
await stores.rebalance({
  without,
  onProgress({ step, copiedBytes }) {
    if (hasStopped || step !== stopAt || (step === 'copying' && copiedBytes === 0)) return
    hasStopped = true
    writeSync(1, 'stopped\n')
    readFileSync(0)
  },
})
