import type { Command } from 'commander'
import type { CommandContext } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { storeNumber } from '../parse/arguments.ts'

const ACCEPT = 'move although the servers differ in ways that can change results, such as the time zone'

/** The actions are imported lazily, because they load the PostgreSQL engine. */
export function addStoresCommands(program: Command, context: CommandContext): void {
  const stores = withExamples(program.command('stores'), [
    ['export DURE_POSTGRES_SERVERS="a=postgres://app@one/shop b=postgres://app@two/shop"', ''],
    ['dure stores status', 'which server has which stores'],
    ['dure stores rebalance', 'after adding a server'],
    ['dure stores prune', 'after the next backup'],
    ['dure queue list --store 3', 'any other command, on one store'],
  ]).description('show and move the stores of openStores, on several PostgreSQL servers')

  withExamples(stores.command('status'), [
    ['dure stores status', 'exit code 3 if a store is not open, and 1 for another problem'],
    ['dure stores status --server a=postgres://app@one/shop --server b=postgres://app@two/shop', ''],
  ])
    .description('show the stores of each server, and what needs an operator')
    .action(async (_own, command: Command) => {
      const { showStores } = await import('./show-stores.ts')
      await showStores(context, command.optsWithGlobals())
    })

  withExamples(stores.command('move'), [
    ['dure stores move 3 b', 'store 3 pauses while it is copied; Ctrl-C undoes the move'],
  ])
    .description('move a store to another server, while programs keep running')
    .argument('<store>', 'the number of the store', storeNumber)
    .argument('<server>', 'the name of its new server')
    .option('--accept-differences', ACCEPT)
    .action(async (store: number, server: string, _own, command: Command) => {
      const { moveStore } = await import('./move-stores.ts')
      await moveStore(context, store, server, command.optsWithGlobals())
    })

  withExamples(stores.command('rebalance'), [
    ['dure stores rebalance --dry-run', 'the moves that it would make'],
    ['dure stores rebalance', 'also finishes or undoes interrupted moves'],
    ['dure stores rebalance --without a', 'empty a server before you remove it'],
  ])
    .description('spread the stores evenly over the servers, one move at a time')
    .option(
      '--without <server,...>',
      'servers that are to hold no stores',
      (text, earlier: readonly string[] = []) => [...earlier, ...text.split(',')],
    )
    .option('--accept-differences', ACCEPT)
    .option('--dry-run', 'list the moves and their warnings, and change nothing')
    .action(async (_own, command: Command) => {
      const { rebalanceStores } = await import('./move-stores.ts')
      await rebalanceStores(context, command.optsWithGlobals())
    })

  withExamples(stores.command('prune'), [
    ['dure stores prune', 'after a backup of all servers; exit code 1 if a copy stays'],
  ])
    .description('remove the kept copies of stores that are open elsewhere')
    .option('--yes', 'do not ask for confirmation')
    .action(async (_own, command: Command) => {
      const { pruneStores } = await import('./kept-copies.ts')
      await pruneStores(context, command.optsWithGlobals())
    })

  withExamples(stores.command('reopen'), [
    ['dure stores reopen 3 a', 'gives up what store 3 has committed since it left a'],
  ])
    .description('open a kept copy of a store, after its successor was lost')
    .argument('<store>', 'the number of the store', storeNumber)
    .argument('<server>', 'the name of the server that has the copy')
    .action(async (store: number, server: string, _own, command: Command) => {
      const { reopenStore } = await import('./kept-copies.ts')
      await reopenStore(context, store, server, command.optsWithGlobals())
    })
}
