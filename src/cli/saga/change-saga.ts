import { Dure } from '../../app/dure.ts'
import { SagaRun } from '../../blocks/saga/saga-run.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { printable } from '../../terminal/style.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { withFlags } from './format-saga.ts'
import type { SagaName } from './saga-name.ts'

type RetryOptions = GlobalOptions & { readonly from?: string; readonly acceptChanges?: boolean }

/** Implements `dure saga retry`. */
export function retrySaga(context: CommandContext, name: SagaName, options: RetryOptions): Promise<void> {
  const { from, acceptChanges } = options
  return change(context, name, options, 'retry', (run, call) => run.retry({ ...call, from, acceptChanges }), {
    yes: 'was resumed',
    no: 'is not stuck',
  }).catch(rethrowWithFlags)
}

function rethrowWithFlags(error: unknown): never {
  if (!(error instanceof DureError && error.code === 'invalid')) throw error
  throw new DureError(error.code, withFlags(error.message), { outcome: error.outcome })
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
  const { state, key, from, acceptChanges, limit, timeoutMs } = options
  const signal = context.shell.interrupted
  const retried = await withStore(context, options, 'saga retry-all', (store) =>
    new Dure(store)
      .saga(name, () => undefined)
      .retryMany({ state, key, from, acceptChanges, limit, timeoutMs, signal }),
  ).catch(rethrowWithFlags)
  if (options.json) return writeJson(context, { retried })
  say(context, `${state === 'stuck' ? 'resumed' : 'restarted'} ${counted(retried, 'run')} of ${name}`)
}

/** Implements `dure saga restart`. */
export const restartSaga = (context: CommandContext, name: SagaName, options: GlobalOptions): Promise<void> =>
  change(context, name, options, 'restart', (run, call) => run.restart(call), {
    yes: 'was restarted',
    no: 'is not undone',
  })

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
  const result = options.result === undefined ? undefined : parse(options.result)
  return change(context, name, options, 'skip', (run, call) => run.skip(step, result, call), {
    yes: `continues without ${printable(step)}`,
    no: `has no step ${printable(step)} that is waiting or needs compensation`,
  })
}

async function change(
  context: CommandContext,
  { saga, id }: SagaName,
  options: GlobalOptions,
  verb: string,
  run: (run: SagaRun, call: { readonly timeoutMs: number }) => Promise<boolean>,
  told: { readonly yes: string; readonly no: string },
): Promise<void> {
  const { timeoutMs } = options
  const isChanged = await withStore(context, options, `saga ${verb}`, (store) =>
    run(new SagaRun({ store, runtime: nodeTime }, saga, id, true), { timeoutMs }),
  )
  const name = printable(`${saga}/${id}`)
  if (isChanged) return say(context, `${name} ${told.yes}`)
  say(context, `${name} ${told.no}: dure saga show ${name} shows its state`)
  context.exitCode = exitCodes.no
}

function parse(json: string): unknown {
  try {
    return JSON.parse(json)
  } catch (cause) {
    throw new DureError('invalid', `the result ${json} is not JSON: a string needs quotes, as in '"paid"'`, {
      cause,
    })
  }
}
