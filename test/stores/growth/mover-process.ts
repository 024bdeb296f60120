// Moves or rebalances. It prints each move that it begins. At the step `stopAt` of the first one, it prints another
// line, and blocks until its input ends.
import { readFileSync, writeSync } from 'node:fs'
import { registerHooks } from 'node:module'
import type { MoveProgress } from '../../../src/engines/postgres/stores/move-store.ts'
import type { Urls } from './order-stores.ts'

export type MoveCommand = { readonly acceptDifferences: boolean } & (
  | { readonly store: number; readonly to: string }
  | { readonly without: readonly string[] }
)

export type Mutant = keyof typeof MUTANTS

export interface MoverOptions {
  readonly servers: Urls
  readonly command: MoveCommand
  readonly stopAt: MoveProgress['step']
  readonly mutant: Mutant | undefined
}

const MUTANTS = {
  'omits the seal': [
    ['seal.ts', /sealSql\(sealing, waitMs\)/, `triggerFunctionSql(sealing.schema, 'return null;')`],
    // The comparison would notice most writes to the source, and undo the move.
    ['move-store.ts', /compareChecksums\(await original,/, '(await original, 0, '],
  ],
  'empties the source at once': [
    [
      'old-copies.ts',
      /(?<=if \()copy === undefined \|\| /,
      `place.state === 'left' || copy === undefined || `,
    ],
  ],
} as const

const { servers, command, stopAt, mutant }: MoverOptions = JSON.parse(process.argv[2]!)

for (const [file, pattern, replacement] of mutant === undefined ? [] : MUTANTS[mutant]) {
  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context)
      if (!url.endsWith(`/${file}`)) return loaded
      const source = String(loaded.source)
      const matches = source.split(pattern).length - 1
      if (matches !== 1) throw new Error(`${url} has ${matches} matches of ${pattern} instead of one`)
      return { ...loaded, source: source.replace(pattern, replacement) }
    },
  })
}

let hasStopped = false
function onProgress(progress: MoveProgress): void {
  const { step, copiedBytes } = progress
  if (step === 'checking') writeSync(1, `${JSON.stringify(progress)}\n`)
  if (hasStopped || step !== stopAt || (step === 'copying' && copiedBytes === 0)) return
  hasStopped = true
  writeSync(1, 'stopped\n')
  readFileSync(0)
}

const { openOrderStores } = await import('./order-stores.ts')
await using stores = await openOrderStores(servers)
if ('without' in command) await stores.rebalance({ ...command, onProgress })
else
  await stores.move(command.store, command.to, { acceptDifferences: command.acceptDifferences, onProgress })
