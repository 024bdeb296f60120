import { cpus } from 'node:os'

export interface Machine {
  readonly cores: number
  readonly processor: string
  readonly platform: string
  readonly node: string
}

/** Describes the machine, without which the figures mean little. */
export function machine(): Machine {
  const processors = cpus()
  return {
    cores: processors.length,
    processor: processors[0]?.model.trim() ?? 'unknown',
    platform: `${process.platform} ${process.arch}`,
    node: process.version,
  }
}

export const formatMachine = ({ cores, processor, platform, node }: Machine): string =>
  `${cores} cores (${processor}), ${platform}, Node ${node}`
