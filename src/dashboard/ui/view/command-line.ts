import { shellQuote } from '../../../foundation/shell-quote.ts'
import type { Action, Picture } from '../../api/dashboard-state.ts'

/** The line for a terminal that does the same as a button. */
export function commandLine(action: Action, commands: Picture['commands']): string {
  const { program, where } = commands ?? { program: 'dure', where: '' }
  return `${program} ${words(action)}${where}`
}

function words(action: Action): string {
  if ('node' in action) return `${action.command} ${action.node}`
  if ('split' in action) return `partition --split "${action.split}"`
  if ('queue' in action) return `${action.command} ${action.queue}`
  if ('key' in action) {
    return `put ${shellQuote(action.key)} ${shellQuote(action.value)}${action.by === undefined ? '' : ` --node ${action.by}`}`
  }
  if ('id' in action) return `${action.command} ${action.of} ${shellQuote(action.id)}`
  return action.command
}
