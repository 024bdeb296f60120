import { Mover } from '../../engines/postgres/stores/move-store.ts'
import { type CommandContext, writeJson } from '../command-context.ts'
import { confirmRemoval } from '../confirm-removal.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { findStores, requireStore } from './find-stores.ts'
import { MoveReport } from './move-report.ts'
import { requireServer } from './move-stores.ts'
import { serversOf } from './servers.ts'

/** Implements `dure stores prune`. */
export async function pruneStores(
  context: CommandContext,
  options: GlobalOptions & { readonly yes?: boolean },
): Promise<void> {
  await using found = await findStores(serversOf(context.shell.env, options, 'stores prune'))
  const effect = 'permanently deletes the kept copies of all stores that are open elsewhere'
  await confirmRemoval(context, { name: 'prune', effect, yes: options.yes })
  using report = new MoveReport(context, options)
  const mover = new Mover(found.directory, (fields, message) => {
    if (fields.event === 'store-copy-kept') context.exitCode = exitCodes.no
    report.warn(fields, message)
  })
  const pruned = await mover.prune(found.count, context.shell.interrupted, report.warn)
  for (const { store, server } of pruned) {
    if (options.json) await writeJson(context, { store, server, pruned: true })
    else report.line('good', 'pruned', `the copy of store ${store} on ${server}`)
  }
  if (pruned.length === 0) report.line('quiet', 'unchanged', 'no copy was removed')
}

/** Implements `dure stores reopen`. */
export async function reopenStore(
  context: CommandContext,
  store: number,
  server: string,
  options: GlobalOptions,
): Promise<void> {
  const named = serversOf(context.shell.env, options, 'stores reopen')
  requireServer(named, server)
  await using found = await findStores(named)
  requireStore(found, store)
  using report = new MoveReport(context, options)
  const reopened = await new Mover(found.directory, report.warn).reopen(
    store,
    server,
    context.shell.interrupted,
  )
  if (options.json)
    return writeJson(context, {
      store,
      server,
      ...(reopened === 'promoted' ? { reopened: false, promoted: true } : { reopened: true, ...reopened }),
    })
  if (reopened === 'promoted') {
    report.line('good', 'promoted', `store ${store} is open on ${server}, and now outranks every other copy`)
    return report.line(
      'warn',
      'missing',
      'the commits of any newer copy that is lost, or is on a server that this command has not named',
    )
  }
  const since =
    reopened.sealedAt === null ? `this copy was last open` : `it left ${server} at ${reopened.sealedAt}`
  report.line('good', 'reopened', `store ${store} on ${server}`)
  report.line('warn', 'missing', `every commit and migration since ${since}`)
  report.line(
    'warn',
    'repeated',
    'jobs, events and steps that have ended since then run again, and sequences reuse their values',
  )
  report.line('quiet', 'next', `run your migrations, and then dure outbox resume --store ${store}`)
}
