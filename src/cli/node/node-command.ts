import type { Command } from 'commander'
import { withNodeFlags } from '../../server/process/node-flags.ts'
import { withExamples } from '../output/examples.ts'

/**
 * `dure node` runs a production node in this process. The node exits the process itself, and parses the arguments
 * again, because the program has taken `--directory` and `--certificates` as its global options.
 */
export function addNodeCommand(program: Command, args: readonly string[]): void {
  withExamples(withNodeFlags(program.command('node')), [
    ['dure node --config /etc/dure/node.json --initialize', 'a founder of the cluster'],
    ['dure node --config /etc/dure/node.json', 'a node that already has its directory'],
  ])
    .description('run one node of a production cluster')
    .allowUnknownOption()
    .allowExcessArguments()
    .action(async () => {
      const { runNodeProcess } = await import('../../server/process/node-process.ts')
      const { consolePage } = await import('../../dashboard/api/page-html.ts')
      await runNodeProcess(args.slice(args.indexOf('node') + 1), consolePage())
      await new Promise(() => {})
    })
}
