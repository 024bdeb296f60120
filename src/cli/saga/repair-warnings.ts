import type { Logger } from '../../foundation/logger.ts'
import { namedList } from '../../foundation/text/counted.ts'
import { shellQuote } from '../../foundation/text/shell-quote.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say } from '../command-context.ts'
import type { Repeat } from './choose-repeat.ts'

/** Runs a retry or a restart with a logger, and prints its warnings in terms of flags instead of as log lines. */
export async function withRepairWarnings<Result>(
  context: CommandContext,
  { repeat, json }: { readonly repeat?: Repeat | undefined; readonly json?: boolean | undefined },
  repair: (logger: Logger) => Promise<Result>,
): Promise<Result> {
  const warnings: string[] = []
  const print = (): void => {
    for (const text of warnings)
      say(context, `${context.styles.stderr('warn', 'warning')}  ${printable(text)}`)
  }
  const logger: Logger = {
    warn(fields, message) {
      if (fields.event === 'restart-in-doubt') warnings.push(describeDoubt(fields.steps as string[], repeat))
      else if (fields.event === 'message-dropped') warnings.push(message)
      else nodeTime.logger.warn(fields, message)
    },
    error: (fields, message) => nodeTime.logger.error(fields, message),
  }
  const result = await repair(logger).catch((error) => {
    // With --json, the stderr of a failed command must contain nothing but the JSON error.
    if (!json) print()
    throw error
  })
  print()
  return result
}

function describeDoubt(steps: readonly string[], repeat: Repeat | undefined): string {
  const named = namedList('step', steps.map(shellQuote))
  if (repeat !== undefined)
    return `--repeat names the ${named}, but no such step had started: check the spelling, and write a step of a child as call/step`
  return `the restart keeps the idempotency keys and confirmed results of the uncompensated ${named}. Next time, use --repeat STEP for each step whose effect is gone, --repeat-all, --repeat-none or --ask`
}
