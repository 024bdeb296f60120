import { TestRunner } from 'vitest'
import { hasProc, isWindows } from '../../src/runtime/node/platform/system.ts'
import { hasPrerequisite } from './prerequisite.ts'

const features = {
  /** Signals, `sh` and its utilities, file modes, symbolic links and Unix sockets. */
  posix: { name: 'POSIX signals, shells or file modes', isPresent: !isWindows, remedy: 'use Linux or macOS' },
  /** `/proc`, `/dev/full`, `O_DIRECT` and the like. */
  linux: { name: 'features of Linux', isPresent: hasProc, remedy: 'use Linux' },
}

/** Whether this operating system has a feature, for `describe.runIf`. If not, the summary of the run says so. */
export const systemHas = (feature: keyof typeof features): boolean => hasPrerequisite(features[feature])

/** Skips the running test unless `systemHas(feature)`. Call it first in a test that is not concurrent. */
export function skipWithout(feature: keyof typeof features): void {
  if (!systemHas(feature)) TestRunner.getCurrentTest()!.context.skip(`needs ${features[feature].name}`)
}
