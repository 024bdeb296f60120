import { once } from 'node:events'
import type { Command } from 'commander'
import type { RunningDashboard } from '../../dashboard/api/serve-on-loopback.ts'
import { serverNameOf, withoutSecrets } from '../../drivers/postgres/postgres-url.ts'
import { DureError } from '../../foundation/errors.ts'
import { shellQuote } from '../../foundation/text/shell-quote.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { playOnThread } from '../simulate/play-on-thread.ts'
import { NoStoreError } from '../store-advice.ts'
import { hasServers } from '../stores/servers.ts'
import { createAccess, type DashboardAccess, withToken } from './dashboard-access.ts'

const PORT = 8090
const HINTS = [
  'Keep this address private: its token gives access to your data.',
  'Programs send the token as "Authorization: Bearer …". Press Ctrl-C to stop.',
]

type Options = GlobalOptions & DashboardAccess & { readonly port: number; readonly readOnly?: boolean }

export function addDashboardCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('dashboard'), [
    ['dure dashboard --postgres postgres://app@127.0.0.1/shop', ''],
    ['dure dashboard --server a=postgres://one/shop --server b=postgres://two/shop', ''],
    ['dure dashboard --etcd 127.0.0.1:2379', ''],
    ['export DURE_DASHBOARD_TOKEN=…', 'also accept this token, which survives a restart'],
  ])
    .description('serve the web console and the HTTP API for PostgreSQL or etcd')
    .option(
      '--port <port>',
      'port on 127.0.0.1; a free one is chosen if it is in use',
      wholeNumber(0, 65_535),
      PORT,
    )
    .option('--read-only', 'refuse every change, from the console and from the HTTP API')
    .action((_own, command: Command) => {
      const options = { ...command.optsWithGlobals<Options>(), ...createAccess(context.shell.env) }
      // `--postgres` and `--etcd` take precedence over the environment.
      const isSingle = options.postgres !== undefined || options.etcd !== undefined
      const isSeveral = options.storeNumber !== undefined || hasServers(context.shell.env, options)
      return isSeveral && !isSingle ? serveStores(context, options) : serve(context, options)
    })
}

async function serve(context: CommandContext, options: Options): Promise<void> {
  const { where, ...shown } = describeStore(options)
  const { startStoreDashboard } = await import('../../dashboard/api/store-dashboard.ts')
  const { interrupted } = context.shell
  const { withTopics } = await import('../with-topics.ts')
  await withTopics(context, options, 'dashboard', async ({ store, dure }) => {
    // Make one request first, so that a wrong address or password is reported in the terminal.
    await store.cursor({ timeoutMs: options.timeoutMs, signal: interrupted })
    const dashboard = await startStoreDashboard({
      ...shown,
      dure,
      readOnly: options.readOnly,
      port: options.port,
      tokens: options.tokens,
      playStory: playOnThread,
      commands: { program: 'npx dure', where },
    })
    await serveUntilInterrupted(context, options, dashboard)
  })
}

/** Serves all stores of `openStores`. `--store` only chooses the page whose address is printed. */
async function serveStores(context: CommandContext, options: Options): Promise<void> {
  const { port, tokens, readOnly, storeNumber, kafka } = options
  if (kafka !== undefined)
    throw new DureError('invalid', 'each store of openStores keeps its own topics: omit --kafka')
  const { startStoresDashboard } = await import('../../dashboard/api/stores-dashboard.ts')
  const { requireStore } = await import('../stores/find-stores.ts')
  const { withStores } = await import('../stores/with-stores.ts')
  await withStores(context, options, 'dashboard', async (stores) => {
    if (storeNumber !== undefined) requireStore({ count: stores.all.length }, storeNumber)
    const dashboard = await startStoresDashboard({ stores, port, tokens, readOnly })
    await serveUntilInterrupted(
      context,
      options,
      dashboard,
      storeNumber === undefined ? '' : `/stores/${storeNumber}`,
    )
  })
}

async function serveUntilInterrupted(
  context: CommandContext,
  { json, token }: Options,
  dashboard: RunningDashboard,
  path = '',
): Promise<void> {
  const { interrupted } = context.shell
  const url = `http://127.0.0.1:${dashboard.port}${path}`
  await (json ? writeJson(context, { url, token }) : writeData(context, `${withToken(url, token)}\n`))
  if (!json) for (const line of HINTS) say(context, context.styles.stderr('quiet', line))
  if (!interrupted.aborted) await once(interrupted, 'abort')
  await dashboard.close()
}

/** Describes the store for the dashboard, without any password from the URL's user info or parameters. */
function describeStore({ postgres, etcd }: GlobalOptions) {
  if (etcd !== undefined)
    return { engine: 'etcd', address: etcd.join(), where: ` --etcd ${shellQuote(etcd.join())}` }
  if (postgres === undefined) {
    throw new NoStoreError(
      'invalid',
      'dashboard needs --postgres, --server or --etcd',
      'Dure nodes serve the dashboard themselves, and dure up prints its address',
    )
  }
  return {
    engine: 'PostgreSQL',
    address: serverNameOf(postgres),
    where: ` --postgres ${shellQuote(withoutSecrets(postgres))}`,
  }
}
