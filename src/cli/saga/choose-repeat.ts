import { createInterface } from 'node:readline'
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { RestartSagaOptions } from '../../blocks/saga/saga-run.ts'
import type { StepsInDoubt } from '../../blocks/saga/steps-in-doubt.ts'
import { counted } from '../../foundation/text/counted.ts'
import { printable } from '../../terminal/style.ts'
import { wrap } from '../../terminal/wrap.ts'
import { type CommandContext, say } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'

const COLUMNS_MAX = 100

export type Repeat = NonNullable<RestartSagaOptions['repeat']>

export interface RepeatFlags {
  readonly repeat?: readonly string[]
  readonly repeatAll?: boolean
  readonly repeatNone?: boolean
  readonly ask?: boolean
}

export const repeatOf = ({ repeat, repeatAll, repeatNone }: RepeatFlags): Repeat | undefined =>
  repeatAll ? 'all' : repeatNone ? [] : repeat

/** Adds the flags that name the steps to repeat. `--repeat` takes one name, because a name may contain any separator. */
export const withRepeatFlags = (command: Command): Command =>
  command
    .addOption(
      new Option('--repeat <step>', 'start this uncompensated step afresh; give it once for each step')
        .argParser(addStep)
        .conflicts(['repeatAll', 'repeatNone']),
    )
    .addOption(new Option('--repeat-all', 'start every step afresh').conflicts('repeatNone'))

/** A restart can also keep the steps that it does not repeat. */
export const withRestartFlags = (command: Command): Command =>
  withRepeatFlags(command)
    .option('--repeat-none', 'start only the compensated steps afresh')
    .addOption(
      new Option('--ask', 'list the uncompensated steps, and ask which start afresh').conflicts([
        'repeat',
        'repeatAll',
        'repeatNone',
      ]),
    )

function addStep(step: string, earlier: readonly string[] = []): readonly string[] {
  if (step === '') throw new InvalidArgumentError('Give the name of a step, or use --repeat-none.')
  return [...earlier, step]
}

interface Question {
  /** The run or runs, such as `trip/o-17`. */
  readonly subject: string
  readonly find: () => Promise<StepsInDoubt>
}

/**
 * Returns the `repeat` of a restart: that of the flags, or else the operator's answer with `--ask`. If the operator
 * does not answer, it sets the exit code and returns undefined.
 */
export async function chooseRepeat(
  context: CommandContext,
  options: RepeatFlags,
  question: Question | undefined,
): Promise<{ readonly repeat: Repeat | undefined } | undefined> {
  // A terminal is no reason to ask: a script may have inherited it, and must not wait for an answer.
  if (!options.ask || question === undefined) return { repeat: repeatOf(options) }
  const doubts = await question.find()
  if (doubts.steps.length === 0) return { repeat: undefined }
  say(context, describeDoubts(context, question, doubts))
  const repeat = await ask(
    context,
    doubts.steps.map(({ name }) => name),
  )
  if (repeat !== undefined) return { repeat }
  say(context, '\nnothing was restarted')
  context.exitCode = exitCodes.interrupted
  return undefined
}

/** The explanation follows the list, so that it is still on the screen after hundreds of names. */
function describeDoubts(
  { shell, styles }: CommandContext,
  { subject }: Question,
  { steps, isComplete }: StepsInDoubt,
): string {
  const paragraph = (text: string): string =>
    wrap(text, Math.min(shell.stderr.columns || COLUMNS_MAX, COLUMNS_MAX)).join('\n')
  const rows = steps.map(({ name, unprotectedReason }, index) => {
    const number = String(index + 1).padStart(String(steps.length).length + 2)
    const note = unprotectedReason ? `  ${styles.stderr('warn', `cannot be kept: ${unprotectedReason}`)}` : ''
    return `${styles.stderr('quiet', number)}  ${printable(name)}${note}`
  })
  const title = `${counted(steps.length, 'step')} of ${subject} ${steps.length === 1 ? 'was' : 'were'} not compensated:`
  const notes = [
    'Choose those whose effect is gone, for example because the undo of another step removed it. They start afresh, while the others keep their idempotency keys and confirmed results.',
    steps.some((step) => step.unprotectedReason) &&
      'A run with a step that cannot be kept is restarted only if you choose that step.',
    !isComplete && 'There are more steps than are listed here. Only "all" includes them.',
  ]
  return [
    styles.stderr('strong', paragraph(printable(title))),
    rows.join('\n'),
    ...notes.flatMap((note) => (note ? paragraph(note) : [])),
  ].join('\n\n')
}

/** Asks until the answer is valid. Returns undefined after Ctrl-C or the end of input. */
async function ask(context: CommandContext, names: readonly string[]): Promise<Repeat | undefined> {
  const { stdin, stderr, interrupted } = context.shell
  const example = ['1', '1 2', '1 3'][names.length - 1] ?? '1 3-4'
  const prompt = `Steps to start afresh (${names.length === 1 ? '' : `numbers such as ${example}, `}all or none): `
  // The terminal keeps its own line editing, so Ctrl-C remains a signal.
  const lines = createInterface({ input: stdin, terminal: false, signal: interrupted })
  try {
    stderr.write(`\n${prompt}`)
    for await (const line of lines) {
      const repeat = parseAnswer(line, names)
      if (repeat !== undefined) return repeat
      const numbers = names.length === 1 ? '' : `numbers from 1 to ${names.length}, `
      say(context, `Type ${numbers}"all" or "none". Ctrl-C leaves without a restart.`)
      stderr.write(prompt)
    }
    return undefined
  } finally {
    lines.close()
  }
}

/** Parses `all`, `none`, or numbers and ranges. An empty answer is invalid, because neither choice is a safe default. */
function parseAnswer(line: string, names: readonly string[]): Repeat | undefined {
  const answer = line.trim().toLowerCase()
  if (answer === 'all') return answer
  if (answer === 'none') return []
  const chosen = new Set<string>()
  for (const word of answer.split(/[\s,]+/)) {
    const [, from, to = from] = /^(\d+)(?:-(\d+))?$/.exec(word) ?? []
    const [first, last] = [Number(from), Number(to)]
    if (!(first >= 1 && first <= last && last <= names.length)) return undefined
    for (const name of names.slice(first - 1, last)) chosen.add(name)
  }
  return [...chosen]
}
