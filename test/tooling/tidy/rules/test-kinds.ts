import type { Import, Mention, SourceFile } from '../../../support/project/source-file.ts'
import { kindOf, REAL_WORLD_ADVICE } from '../../suites/kinds.ts'

const REAL_MODULES = /^node:(child_process|cluster|dgram|https?|http2|net|tls|worker_threads)$/
const FAKE_CLOCK = /vi\.useFakeTimers\(|vi\.spyOn\(performance, 'now'\)/
const REAL_TIMERS = new Set(['setTimeout', 'setInterval'])

const isRealImport = ({ from, typeOnly, names }: Import): boolean =>
  !typeOnly &&
  (REAL_MODULES.test(from) || (from.startsWith('node:timers') && names.some((name) => REAL_TIMERS.has(name))))

/** `Date` is allowed, because `testDure` makes it follow the virtual clock. */
const isRealClock = ({ name, member }: Mention): boolean =>
  REAL_TIMERS.has(name) || name === 'performance' || (name === 'process' && member === 'hrtime')

/** Finds the direct uses. `test/tooling/suites/real-world-guard.ts` finds the indirect ones when the test runs. */
export function checkTestKinds(files: readonly SourceFile[]): string[] {
  return files
    .filter(({ path }) => path.endsWith('.test.ts') && kindOf(path) !== 'system')
    .flatMap(({ path, text, imports, globals }) => {
      const clocks = FAKE_CLOCK.test(text) ? [] : globals.filter(isRealClock)
      return [
        ...imports.filter(isRealImport).map(({ line, from }) => `${path}:${line} imports ${from}`),
        ...clocks.map(({ line, name }) => `${path}:${line} uses ${name}`),
      ]
    })
    .map((use) => `${use}: ${REAL_WORLD_ADVICE}`)
}
