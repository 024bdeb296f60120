import { Dure } from '../../app/dure.ts'
import { Monitor } from '../../blocks/core/monitor.ts'
import { SagaRun } from '../../blocks/saga/saga-run.ts'
import { stepsInDoubt } from '../../blocks/saga/steps-in-doubt.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import { withoutUndefined } from '../../foundation/without-undefined.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { chooseRepeat, type RepeatFlags, repeatOf } from './choose-repeat.ts'
import { withFlags } from './format-saga.ts'
import { parseJsonFlag } from './parse-json-flag.ts'
import { withRepairWarnings } from './repair-warnings.ts'
import type { SagaName } from './saga-name.ts'

type RetryOptions = GlobalOptions &
  RepeatFlags & {
    readonly from?: string
    readonly keepMessages?: boolean
    readonly dropMessages?: boolean
    readonly acceptChanges?: boolean
  }

const keepMessagesOf = ({ keepMessages, dropMessages }: RetryOptions): boolean | undefined =>
  dropMessages ? false : keepMessages

/** Implements `dure saga retry`. */
export function retrySaga(context: CommandContext, name: SagaName, options: RetryOptions): Promise<void> {
  const { from, acceptChanges } = options
  const keepMessages = keepMessagesOf(options)
  return change(
    context,
    name,
    options,
    'retry',
    (run, call) => run.retry({ ...call, from, keepMessages, repeat: repeatOf(options), acceptChanges }),
    {
      yes: 'was resumed',
      no: 'is not stuck',
    },
  ).catch(rethrowWithFlags)
}

function rethrowWithFlags(error: unknown): never {
  if (!(error instanceof DureError && error.code === 'invalid')) throw error
  throw new DureError(error.code, printable(withFlags(error.message)), { outcome: error.outcome })
}

/** Implements `dure saga retry-all`. */
export async function retryAll(
  context: CommandContext,
  name: string,
  options: RetryOptions & {
    readonly state: 'stuck' | 'undone'
    readonly key?: string
    readonly limit?: number
  },
): Promise<void> {
  const { state, key, from, acceptChanges, limit, timeoutMs, json } = options
  const keepMessages = keepMessagesOf(options)
  const selection = { key, limit, timeoutMs, signal: context.shell.interrupted }
  const retried = await withStore(context, options, 'saga retry-all', async (store) => {
    const find = () => stepsInDoubt({ store, runtime: nodeTime }, name, selection)
    // A restart with `--from` is refused, so an answer would be wasted.
    const isRestart = state === 'undone' && from === undefined
    const question = { subject: `the failed runs of ${name}`, find }
    const choice = await chooseRepeat(context, options, isRestart ? question : undefined)
    if (choice === undefined) return undefined
    return withRepairWarnings(context, { ...choice, json }, (logger) =>
      new Dure(store, nodeTime, { logger })
        .saga(name, () => undefined)
        .retryMany(withoutUndefined({ state, from, keepMessages, acceptChanges, ...choice, ...selection })),
    )
  }).catch(rethrowWithFlags)
  if (retried === undefined) return
  if (options.json) return writeJson(context, { retried })
  say(context, `${state === 'stuck' ? 'resumed' : 'restarted'} ${counted(retried, 'run')} of ${name}`)
}

/** Implements `dure saga restart`. */
export async function restartSaga(
  context: CommandContext,
  name: SagaName,
  options: GlobalOptions & RepeatFlags,
): Promise<void> {
  const { saga, id } = name
  const { timeoutMs, json } = options
  const isChanged = await withStore(context, options, 'saga restart', async (store) => {
    const blocks = { store, runtime: nodeTime }
    const find = () => stepsInDoubt(blocks, saga, { id, timeoutMs, signal: context.shell.interrupted })
    const choice = await chooseRepeat(context, options, { subject: `${saga}/${id}`, find })
    if (choice === undefined) return undefined
    return withRepairWarnings(context, { ...choice, json }, (logger) =>
      new SagaRun({ ...blocks, monitor: new Monitor(logger) }, saga, id, true).restart({
        ...choice,
        timeoutMs,
      }),
    )
  }).catch(rethrowWithFlags)
  if (isChanged !== undefined) report(context, name, isChanged, { yes: 'was restarted', no: 'is not undone' })
}

/** Implements `dure saga undo`. */
export const undoSaga = (
  context: CommandContext,
  name: SagaName,
  options: GlobalOptions & { readonly reason: string },
): Promise<void> =>
  change(context, name, options, 'undo', (run, call) => run.cancel(options.reason, call), {
    yes: 'is being undone',
    no: 'has nothing to undo',
  })

/** Implements `dure saga stop`. */
export const stopSaga = (
  context: CommandContext,
  name: SagaName,
  options: GlobalOptions & { readonly reason: string },
): Promise<void> =>
  change(context, name, options, 'stop', (run, call) => run.stop(options.reason, call), {
    yes: 'stops without compensation',
    no: 'has ended or does not exist',
  })

/** Implements `dure saga skip`. */
export function skipStep(
  context: CommandContext,
  name: SagaName,
  step: string,
  options: GlobalOptions & { readonly result?: string },
): Promise<void> {
  const result = parseJsonFlag('result', options.result)
  return change(context, name, options, 'skip', (run, call) => run.skip(step, result, call), {
    yes: `continues without ${printable(step)}`,
    no: `has no step ${printable(step)} that is waiting or needs compensation`,
  })
}

/** What follows the run's name in the message, if the run was changed and if it was not. */
interface Outcomes {
  readonly yes: string
  readonly no: string
}

async function change(
  context: CommandContext,
  { saga, id }: SagaName,
  options: GlobalOptions,
  verb: string,
  run: (run: SagaRun, call: { readonly timeoutMs: number }) => Promise<boolean>,
  told: Outcomes,
): Promise<void> {
  const { timeoutMs } = options
  const isChanged = await withStore(context, options, `saga ${verb}`, (store) =>
    withRepairWarnings(context, options, (logger) =>
      run(new SagaRun({ store, runtime: nodeTime, monitor: new Monitor(logger) }, saga, id, true), {
        timeoutMs,
      }),
    ),
  )
  report(context, { saga, id }, isChanged, told)
}

function report(context: CommandContext, { saga, id }: SagaName, isChanged: boolean, told: Outcomes): void {
  const name = printable(`${saga}/${id}`)
  if (isChanged) return say(context, `${name} ${told.yes}`)
  say(context, `${name} ${told.no}: dure saga show ${name} shows its state`)
  context.exitCode = exitCodes.no
}
