import { assert } from '../../foundation/assert.ts'
import { DureError } from '../../foundation/errors.ts'
import { shellQuote } from '../../foundation/text/shell-quote.ts'
import type { StoreAddress } from '../../transfer/copy/addresses.ts'
import { SourceSeal } from '../../transfer/copy/source-seal.ts'
import { type CommandContext, say, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'

interface SealOptions {
  readonly fromSchema?: string
}

export function openSeal(from: StoreAddress, { fromSchema }: SealOptions): Promise<SourceSeal> {
  assert(from.kind === 'postgres', 'only a PostgreSQL source has a seal')
  return SourceSeal.open({ url: from.url, schema: fromSchema ?? 'dure' })
}

/** The command that opens a sealed source again. */
export function unsealCommand(from: StoreAddress, { fromSchema }: SealOptions, hasMoved: boolean): string {
  const schema = fromSchema === undefined ? '' : ` --from-schema ${fromSchema}`
  return `dure copy --from ${shellQuote(from.name)}${schema} --unseal${hasMoved ? ' --force' : ''}`
}

/** Implements `dure copy --unseal`. */
export async function unsealSource(
  context: CommandContext,
  from: StoreAddress,
  options: GlobalOptions & SealOptions & { readonly force?: boolean },
): Promise<void> {
  await using seal = await openSeal(from, options)
  const { state, name } = seal
  if (state?.hasMoved && !options.force) {
    const found = `${name} has moved to ${state.destination}, and both stores would run the same jobs`
    const advice =
      'stop every program that uses the target, and add --force. What they wrote there is not copied back'
    throw new DureError('comparison-failed', `${found}: ${advice}`)
  }
  if (state !== undefined) await seal.remove()
  if (options.json) return writeJson(context, { from: from.name, unsealed: state !== undefined })
  const label = (text: string): string => context.styles.stderr('good', text.padEnd(9))
  if (state === undefined) return say(context, `${label('unchanged')} ${name} is not sealed`)
  say(context, `${label('unsealed')} ${name} accepts reads and writes again`)
  if (state.hasMoved) say(context, `\nDo not use ${state.destination} any more: it would run the same jobs.`)
}
