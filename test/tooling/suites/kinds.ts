/**
 * A test file's name says its kind:
 *
 * - `quick`, `x.test.ts`: uses no real timer, socket, process or thread.
 * - `sim`, `x.sim.test.ts`: the same, but takes more than about two seconds of processor time.
 * - `system`, `x.system.test.ts`: uses the real world.
 */
export type TestKind = 'quick' | 'sim' | 'system'

export function kindOf(path: string): TestKind {
  if (path.endsWith('.system.test.ts')) return 'system'
  return path.endsWith('.sim.test.ts') ? 'sim' : 'quick'
}

/** The system tests that cost the most, more than half of the time of all. `.ci/run` runs them last, if it has time. */
export const isSlowFile = (path: string): boolean => path.endsWith('.slow.system.test.ts')

export const REAL_WORLD_ADVICE = 'use virtual time and in-memory parts, or name the file *.system.test.ts'
