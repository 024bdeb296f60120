import type { TestModule } from 'vitest/node'
import { formatDuration } from './format-duration.ts'

const FILES_MAX = 30

/** A table of the files that took longest, with their elapsed and processor time, and the sums over all files. */
export function describeSlowestFiles(modules: readonly TestModule[]): string {
  const files = modules.map((module) => {
    const { collectDuration, duration } = module.diagnostic()
    return {
      name: module.relativeModuleId,
      elapsedMs: collectDuration + duration,
      processorMs: module.meta().processorMs ?? 0,
    }
  })
  const total = {
    name: `all ${files.length} files`,
    elapsedMs: files.reduce((sum, { elapsedMs }) => sum + elapsedMs, 0),
    processorMs: files.reduce((sum, { processorMs }) => sum + processorMs, 0),
  }
  const slowest = files.toSorted((a, b) => b.elapsedMs - a.elapsedMs).slice(0, FILES_MAX)
  const rows = (files.length > 1 ? [...slowest, total] : slowest).map(({ name, elapsedMs, processorMs }) =>
    row(formatDuration(elapsedMs), formatDuration(processorMs), name),
  )
  return [row('elapsed', 'CPU', 'slowest files'), ...rows].join('\n')
}

const row = (elapsed: string, processor: string, name: string): string =>
  `${elapsed.padStart(12)} ${processor.padStart(12)}  ${name}`
