import { shellQuote } from '../../../foundation/shell-quote.ts'
import type { Action, DashboardState } from '../../api/dashboard-state.ts'

/** The terminal command that is equivalent to a button's action. */
export function commandLine(action: Action, commands: DashboardState['commands']): string {
  const { program, where } = commands ?? { program: 'dure', where: '' }
  return `${program} ${commandText(action)}${where}`
}

function commandText(action: Action): string {
  if ('node' in action) return `${action.command} ${action.node}`
  if ('split' in action) return `partition --split "${action.split}"`
  if ('queue' in action) return `${action.command} ${action.queue}`
  if ('key' in action) {
    return `put ${shellQuote(action.key)} ${shellQuote(action.value)}${action.by === undefined ? '' : ` --node ${action.by}`}`
  }
  if ('id' in action) return `${action.command} ${action.of} ${shellQuote(action.id)}`
  return action.command
}
