import type { SagaOptions, Steps } from '../../../src/entries/index.ts'
import { start } from '../../support/virtual-dure.ts'

export type Body = (steps: Steps, input: number) => unknown

/** Opens Dure on a virtual clock. `deploy` replaces the worker of the saga `order` with one for other code. */
export async function releases(options?: SagaOptions<number>) {
  const { dure, logged } = await start()
  let worker: AsyncDisposable | undefined
  const define = (body: Body) => dure.saga('order', body, options)
  const deploy = async (body: Body) => {
    await worker?.[Symbol.asyncDispose]()
    const saga = define(body)
    worker = await saga.work()
    return saga
  }
  return { dure, logged, define, deploy }
}

export const stateOf = async (run: { state(): Promise<{ state: string } | undefined> }) =>
  (await run.state())?.state

/** A limit on concurrent tasks, as `p-limit` has it. */
export function limitOf(free: number) {
  const waiters: (() => void)[] = []
  return async <Result>(task: () => Promise<Result>): Promise<Result> => {
    if (free > 0) free--
    else await new Promise<void>((resolve) => waiters.push(resolve))
    try {
      return await task()
    } finally {
      if (waiters.length > 0) waiters.shift()!()
      else free++
    }
  }
}
