import type { BlockRuntime } from '../../core/block-context.ts'

/** Resolves after all promise callbacks that are ready have run. */
export const nextIteration = (runtime: BlockRuntime): Promise<void> =>
  new Promise(
    (resolve) => void (runtime.soon === undefined ? runtime.timer(0, resolve) : runtime.soon(resolve)),
  )
