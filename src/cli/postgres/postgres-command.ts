import { once } from 'node:events'
import { chmodSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Command } from 'commander'
import { removeSync } from '../../runtime/node/platform/files.ts'
import { runProgram } from '../child-process/run-program.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { withExamples } from '../output/examples.ts'
import { wholeNumber } from '../parse/arguments.ts'
import { chooseInstallation } from './choose-installation.ts'
import { DataDirectory } from './data-directory.ts'
import { type DevelopmentServer, startServer } from './development-server.ts'

/** The default port. It is not 5432, which an installed PostgreSQL usually occupies. */
const PORT = 15_432

interface PostgresOptions extends GlobalOptions {
  readonly data: string
  readonly port: number
}

export function addPostgresCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('postgres'), [
    ['dure postgres', 'print the URL, and run until Ctrl-C'],
    ['dure postgres -- npm run dev', 'run a program with DATABASE_URL set'],
    ['dure postgres --data data/test --port 0 -- npm test', 'a second database, on a free port'],
  ])
    .argument('[program...]', 'a program and its arguments, after --; the server stops when it exits')
    .description('run a PostgreSQL server for development')
    .option('--data <path>', 'directory that keeps the data between runs', './data/postgres')
    .option('--port <port>', 'port on 127.0.0.1; 0 chooses a free one', wholeNumber(0, 65_535), PORT)
    .action((words, _own, command: Command) => runPostgres(context, words, command.optsWithGlobals()))
}

async function runPostgres(
  context: CommandContext,
  argv: readonly string[],
  options: PostgresOptions,
): Promise<void> {
  const { env, interrupted } = context.shell
  const directory = await DataDirectory.open(options.data)
  const scratch = mkdtempSync(join(tmpdir(), 'dure-postgres-'))
  let server: DevelopmentServer | undefined
  try {
    // PostgreSQL's programs may be copied into this directory, and the user `nobody` must be able to run them.
    chmodSync(scratch, 0o755)
    const { bin, version } = await chooseInstallation(directory, env, scratch)
    server = await startServer({ directory, bin, port: options.port, signal: interrupted })
    const { url, exited } = server
    const note = (text: string): void => {
      if (!options.json) say(context, context.styles.stderr('quiet', text))
    }
    note(`PostgreSQL ${version} is running, with its data in ${options.data}.`)
    if (argv.length > 0) {
      context.exitCode = await runProgram(
        argv,
        { DATABASE_URL: url },
        { urgent: AbortSignal.any([interrupted, exited]) },
      )
    } else {
      await (options.json ? writeJson(context, { url }) : writeData(context, `${url}\n`))
      note('Set DATABASE_URL to this URL. Press Ctrl-C to stop.')
      const end = AbortSignal.any([interrupted, exited])
      if (!end.aborted) await once(end, 'abort')
    }
    exited.throwIfAborted()
  } finally {
    await server?.stop()
    removeSync(scratch)
    directory.close()
  }
}
