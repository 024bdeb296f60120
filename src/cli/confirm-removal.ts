import { createInterface } from 'node:readline/promises'
import { refuseArgument } from '../ports/key-value/limits.ts'
import type { CommandContext } from './command-context.ts'

/** Asks the user to type the name of what a command deletes permanently. Without a terminal, `--yes` is required. */
export async function confirmRemoval(
  { shell }: CommandContext,
  {
    name,
    effect,
    yes,
  }: { readonly name: string; readonly effect: string; readonly yes?: boolean | undefined },
): Promise<void> {
  if (yes) return
  if (shell.stdin.isTTY !== true)
    refuseArgument(`this ${effect}, and needs confirmation`, 'add --yes, or run it in a terminal')
  const lines = createInterface({ input: shell.stdin, output: shell.stderr })
  try {
    const typed = await lines.question(`This ${effect}. Type "${name}" to continue: `, {
      signal: shell.interrupted,
    })
    if (typed.trim() !== name) refuseArgument('nothing was deleted', `type "${name}" to confirm`)
  } finally {
    lines.close()
  }
}
