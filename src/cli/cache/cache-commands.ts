import type { Command } from 'commander'
import { clearCache, deleteCached, invalidateTags } from '../../blocks/cache/admin.ts'
import { counted } from '../../foundation/text/counted.ts'
import { type CommandContext, say, withStore, writeJson } from '../command-context.ts'
import { inSteps } from '../in-steps.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'

export function addCacheCommands(program: Command, context: CommandContext): void {
  const cache = withExamples(program.command('cache'), [
    ['dure cache delete answers q-17', 'the next lookup computes this value again'],
    ['dure cache invalidate prices product-7', 'the same for every value with this tag'],
    ['dure cache clear answers', 'deletes every value of the cache'],
  ]).description('caches: delete, invalidate, clear')
  cache
    .command('delete <cache> <key>')
    .description('delete a cached value')
    .action(async (name: string, key: string, _own, command: Command) => {
      const options = command.optsWithGlobals<GlobalOptions>()
      const existed = await withStore(context, options, 'cache delete', (store) =>
        deleteCached(store, name, key, { timeoutMs: options.timeoutMs }),
      )
      await report(options, name, Number(existed))
    })
  cache
    .command('invalidate <cache> <tags...>')
    .description('invalidate the values that have any of these tags')
    .action(async (name: string, tags: string[], _own, command: Command) => {
      const options = command.optsWithGlobals<GlobalOptions>()
      await withStore(context, options, 'cache invalidate', (store) =>
        invalidateTags(store, name, tags, { timeoutMs: options.timeoutMs }),
      )
      if (options.json) await writeJson(context, { cache: name, tags })
      else say(context, `invalidated ${counted(tags.length, 'tag')} of the cache ${name}`)
    })
  cache
    .command('clear <cache>')
    .description('delete all values of a cache')
    .action(async (name: string, _own, command: Command) => {
      const options = command.optsWithGlobals<GlobalOptions>()
      const deleted = await withStore(context, options, 'cache clear', (store) =>
        inSteps(clearCache(store, name, { timeoutMs: options.timeoutMs })),
      )
      await report(options, name, deleted)
    })

  async function report(options: GlobalOptions, name: string, deleted: number): Promise<void> {
    if (options.json) await writeJson(context, { cache: name, deleted })
    else say(context, `deleted ${counted(deleted, 'value')} from the cache ${name}`)
  }
}
