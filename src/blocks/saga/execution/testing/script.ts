import type { Saga } from '../../saga.ts'
import type { Steps } from '../../steps.ts'
import type { Handlers } from './handlers.ts'

/** A line of a script, with the lines that are indented below it. */
export interface Statement {
  readonly words: readonly string[]
  readonly body: readonly Statement[]
}

export interface Scope {
  readonly steps: Steps
  /** The time from which `sleep-until` counts. */
  readonly startMs: number
  /** The number of the loop's message, which makes the names in its body unique. */
  readonly suffix: string
  readonly handlers: Handlers
  /** The saga that `call` starts. Its input is its script. */
  readonly child: Saga<readonly Statement[], void>
  /** The results that this execution of the function has received, by step. */
  readonly variables: Record<string, string>
  /** Called when the function gets an event. */
  see(event: string): void
}

const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 }

export function parseDuration(word = '0s'): number {
  const match = /^(\d+)(ms|s|m|h)$/.exec(word)
  if (match === null) throw new Error(`${word} is not a duration, such as 50ms or 2h`)
  return Number(match[1]) * UNITS_MS[match[2]!]!
}

export function parseScript(lines: readonly string[]): Statement[] {
  const starts = [...lines.keys()].filter((at) => !lines[at]!.startsWith(' '))
  return starts.map((start, at) => ({
    words: lines[start]!.split(' '),
    body: parseScript(lines.slice(start + 1, starts[at + 1]).map((line) => line.slice(2))),
  }))
}

/**
 * Runs a script as a saga function. Statements:
 *
 * - `step pay 2s`: a step whose handler takes that long.
 *   With `stoppable`, it returns early when its signal aborts. With `undo` or `undo=2s`, it has a compensation.
 *   With either, it returns the number of its call. `attempts=1` limits its attempts, which are 10 seconds apart.
 * - `call approval`: a child, with its script below it.
 * - `try`: ignores a failure of the statements below it. `throw`: fails with an error that `undoOn` does not list.
 * - `sleep pause 5m`, `sleep-until end 1h`, `receive paid`; `receive late paid` takes the message `paid` as the step `late`.
 * - `messages changes add remove`: a loop over these names, with its body below it.
 * - `race name`, `all`: each line below it is `branch key`, with its statements below that.
 */
export async function runScript(script: readonly Statement[], scope: Scope): Promise<void> {
  for (const statement of script) await runStatement(statement, scope)
}

async function runStatement({ words: [kind, label, ...rest], body }: Statement, scope: Scope): Promise<void> {
  const { steps, see } = scope
  const name = `${label}${scope.suffix}`
  switch (kind) {
    case 'step':
      await runStep(name, rest, scope)
      return see(name)
    case 'call':
      await steps.call(name, scope.child, body)
      return see(name)
    case 'try':
      return runScript(body, scope).catch(() => see('a failure, and continues'))
    case 'throw':
      throw new Error('a bug')
    case 'sleep':
      await steps.sleep(name, parseDuration(rest[0]))
      return see(name)
    case 'sleep-until':
      await steps.sleepUntil(name, scope.startMs + parseDuration(rest[0]))
      return see(name)
    case 'receive':
      await steps.receive(name, { sentAs: rest[0] ?? label })
      return see(name)
    case 'messages':
      for await (const message of steps.messages(name, rest)) {
        see(`${name} ${message.number} (${message.name})`)
        await runScript(body, { ...scope, suffix: ` ${message.number}` })
      }
      return
    case 'all':
      return void (await Promise.all(body.map((branch) => runScript(branch.body, scope))))
    case 'race': {
      const branches = body.map((branch) => [branch.words[1]!, () => runScript(branch.body, scope)] as const)
      return see(`${name} (won by ${(await steps.race(name, Object.fromEntries(branches))).name})`)
    }
    default:
      throw new Error(`${kind} is not a statement`)
  }
}

async function runStep(name: string, [duration, ...words]: readonly string[], scope: Scope): Promise<void> {
  const { steps, handlers, variables } = scope
  const options = new Map(words.map((word) => word.split('=') as [string, string | undefined]))
  const work = { name, durationMs: parseDuration(duration), isStoppable: options.has('stoppable') }
  const undoWork = { name, durationMs: parseDuration(options.get('undo')), variables }
  const hasResult = work.isStoppable || options.has('undo')
  const result = await steps.step<string | undefined>(
    name,
    (step) => handlers.run(step, { ...work, hasResult }),
    {
      ...(options.has('undo') && { undo: (step) => handlers.undo(step, undoWork) }),
      ...(options.has('attempts') && { attempts: Number(options.get('attempts')), backoffMs: 10_000 }),
    },
  )
  if (result !== undefined) variables[name] = result
}
