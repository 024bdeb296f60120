// A run as a query string: protocol=raft&preset=no-fault&keep=1&do=crash.2.314001&step=9. Times are in microseconds.
import type { NodeId } from '../../../../src/foundation/ids.ts'
import { startCluster } from '../../../../src/proof/simulation/agreement/stories/catalogue.ts'
import type { StoryAction } from '../../../../src/proof/simulation/agreement/stories/story-cluster.ts'
import { protocolNames } from '../../../../src/protocols/story/protocol-names.ts'
import {
  ACTIONS_MAX,
  allowsLiars,
  crash,
  hasLog,
  isValue,
  LIARS_MAX,
  presetOf,
  presetsOf,
  type Scenario,
  scriptOf,
  type TimedAction,
} from './scenario.ts'

/** Later than any run of `ACTIONS_MAX` actions ends. */
const TIME_US_MAX = 300_000_000

/** Its message is the name of the invalid parameter. */
export class InvalidLink extends Error {}

export function writeLink({ protocol, preset, liars, kept, actions }: Scenario, step = 0): string {
  const query = new URLSearchParams({ protocol, preset })
  if (liars.length > 0) query.set('liars', liars.join(''))
  if (kept !== undefined) query.set('keep', `${kept}`)
  for (const { atUs, action } of actions) query.append('do', `${action.type}.${argumentOf(action)}.${atUs}`)
  if (step > 0) query.set('step', `${step}`)
  return `?${query}`
}

function argumentOf(action: StoryAction): string | number {
  switch (action.type) {
    case 'propose':
      return action.value
    case 'send':
      return `${action.node}${action.value}`
    case 'partition':
      return action.apart.join('')
    case 'drop':
      return action.message
    case 'crash':
    case 'restart':
    case 'timeout':
      return action.node
  }
}

/** Throws `InvalidLink`. An empty query is the default run. */
export function readLink(search: string): { scenario: Scenario; step: number } {
  const query = new URLSearchParams(search)
  const protocol = protocolNames.find((name) => name === (query.get('protocol') ?? 'raft'))
  check(protocol !== undefined, 'protocol')
  const preset = presetsOf(protocol).find((name) => name === (query.get('preset') ?? 'leader-dies'))
  check(preset !== undefined, 'preset')
  const { nodes } = startCluster(protocol, {})
  const story = presetOf(protocol, preset)
  const liars = readNodes(query.get('liars') ?? story.liars.join(''), nodes, 'liars')
  check(liars.length <= (allowsLiars(protocol) ? LIARS_MAX : 0), 'liars')
  const scenario = { ...story, liars }
  const step = readNumber(query.get('step') ?? '0', 'step')
  // A link that was truncated before its actions must not pass for the preset.
  check(query.has('do') || !query.has('keep'), 'do')
  if (!query.has('do')) return { scenario, step }

  const script = scriptOf(scenario).actions
  const kept = readNumber(query.get('keep') ?? '0', 'keep')
  check(kept <= script.length, 'keep')
  const actions = query.getAll('do').map((text) => readAction(text, scenario, nodes))
  const times = [script[kept - 1]?.atUs ?? 0, ...actions.map(({ atUs }) => atUs), TIME_US_MAX]
  check(actions.length <= ACTIONS_MAX && times.slice(1).every((atUs, i) => atUs >= times[i]!), 'do')
  return { scenario: { ...scenario, kept, actions }, step }
}

function readAction(text: string, { protocol, liars }: Scenario, nodes: readonly NodeId[]): TimedAction {
  const [, type, argument = '', time = ''] = /^(\w+)\.(.*)\.(\d+)$/.exec(text) ?? []
  const atUs = readNumber(time, 'do')
  if (type === 'propose') {
    check(hasLog(protocol) && isValue(argument), 'do')
    return { atUs, action: { type, value: argument } }
  }
  if (type === 'drop') return { atUs, action: { type, message: readNumber(argument, 'do') } }
  if (type === 'send' || type === 'timeout') {
    const [node] = readNodes(argument.slice(0, 1), nodes, 'do')
    const value = argument.slice(1)
    check(
      protocol === 'raft' && node !== undefined && (type === 'send' ? isValue(value) : value === ''),
      'do',
    )
    return { atUs, action: type === 'send' ? { type, node, value } : { type, node } }
  }
  const named = readNodes(argument, nodes, 'do')
  if (type === 'partition') return { atUs, action: { type, apart: named } }
  const node = named[0]!
  check((type === 'crash' || type === 'restart') && named.length === 1 && !liars.includes(node), 'do')
  return { atUs, action: type === 'crash' ? crash(node) : { type, node } }
}

/** Reads some of the nodes, with one digit for each. */
function readNodes(digits: string, nodes: readonly NodeId[], parameter: string): NodeId[] {
  const named = nodes.filter((node) => digits.includes(`${node}`))
  check(named.length === digits.length && named.length < nodes.length, parameter)
  return named
}

function readNumber(digits: string, parameter: string): number {
  check(/^\d+$/.test(digits), parameter)
  return Number(digits)
}

function check(isValid: boolean, parameter: string): asserts isValid {
  if (!isValid) throw new InvalidLink(parameter)
}
