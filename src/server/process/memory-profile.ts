import type { StorageOptions } from '../../cluster/node/options/node-options.ts'

/** How a node process trades memory for speed. */
export interface MemoryProfile {
  /** Each applies unless `node` was started with a flag of that name. */
  readonly v8Flags: readonly string[]
  readonly storage: Partial<StorageOptions>
}

/** A node's heap is small, so with V8's default every few megabytes of new buffers start a full garbage collection. */
const server: MemoryProfile = { v8Flags: ['--heap-growing-percent=400'], storage: {} }

/** For the five nodes under the shop of `npm start`. Other programs use them too, so every documented limit stays. */
const demo: MemoryProfile = {
  // At one order a second, the top tier of the compiler is not worth its memory.
  v8Flags: ['--heap-growing-percent=20', '--no-turbofan'],
  // A smaller `logKeepBytes` would cost memory, because the change feed would then be copied into the table.
  storage: { flushIntervalMs: 20_000 },
}

/** The variable is internal: only `scripts/demo/main.js` sets it. */
export const memoryProfile = (env: NodeJS.ProcessEnv): MemoryProfile =>
  env.DURE_DEMO_NODES === '1' ? demo : server
