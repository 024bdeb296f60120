import { shellQuote } from '../../../foundation/text/shell-quote.ts'
import type { DashboardState } from '../../../server/observer/dashboard-state.ts'
import type { Action } from '../../action.ts'

/** The terminal command that is equivalent to a button's action. */
export function commandLine(action: Action, commands: DashboardState['commands']): string {
  const { program, where } = commands ?? { program: 'dure', where: '' }
  return `${program} ${commandText(action)}${where}`
}

function commandText(action: Action): string {
  if ('node' in action) return `${action.command} ${action.node}`
  if ('split' in action) return `partition --split "${action.split}"`
  if ('key' in action) {
    return `put ${shellQuote(action.key)} ${shellQuote(action.value)}${action.by === undefined ? '' : ` --node ${action.by}`}`
  }
  return action.command
}

/** Makes a command address one store of several. Other code, and the commands that serve a dashboard, stay as they are. */
export const forStore = (code: string, store: number | undefined): string =>
  store !== undefined && /^(npx )?dure (?!up\b|dashboard\b)/.test(code) ? `${code} --store ${store}` : code
