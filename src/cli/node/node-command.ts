import type { Command } from 'commander'

/** A node for good, on this machine: its options are those of its process, and it ends that process itself. */
export function addNodeCommand(program: Command, args: readonly string[]): void {
  program
    .command('node')
    .description('run one member of a cluster: dure node --help')
    .allowUnknownOption()
    .allowExcessArguments()
    .helpOption(false)
    .action(async () => {
      const { runNodeProcess } = await import('../../server/process/node-process.ts')
      await runNodeProcess(args.slice(args.indexOf('node') + 1))
      await new Promise(() => {})
    })
}
