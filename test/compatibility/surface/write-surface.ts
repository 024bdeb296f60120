/**
 * Records the public API of a release, using that release's own code: `node bin/run.js
 * test/compatibility/surface/write-surface.ts 8c670ad`
 *
 * It needs the commit in the clone's history.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { entriesOf, NameReader } from '../../support/project/read-names.ts'
import { checkOut } from '../../support/releases/check-out.ts'
import { readAlerts } from './read-alerts.ts'
import { readCommandLine, readNodeOptions } from './read-command-line.ts'
import { readExitCodes } from './read-exit-codes.ts'
import { readRoutes } from './read-routes.ts'

const [commit] = process.argv.slice(2)
if (commit === undefined) throw new Error('say which commit: write-surface.ts 8c670ad')

/** Programs get these classes from Dure. They cannot call the constructors, whose arguments are internal. */
const INTERNAL_ARGUMENT =
  /^(Choreography|EventStore|JobHandle|KeyspaceIndex|Limiter|RemoteJobs|StoredSchedules|JoinedDatabases|(Sql)?Projection|Queue|(Replicated|Sharded)\w+|Saga(Run)?|Service|Topic|Test(Dure|Mariadb|Postgres))\(\d|^Keyspace\(4/

using checkout = checkOut(commit)
const release = checkout.directory
const settings = join(release, 'entries.json')
const include = entriesOf(release).map(([, file]) => file)
writeFileSync(settings, JSON.stringify({ extends: './tsconfig.json', include }))

const load = (file: string) => import(pathToFileURL(join(release, file)).href)
const { runInProcess } = await load('src/cli/testing/run-in-process.ts')
const { usage } = await load('src/server/process/node-arguments.ts')
const { exitCodes, exitCodeOf } = await load('src/cli/exit-code.ts')
const { DureError } = await load('src/foundation/errors.ts')
using reader = new NameReader(release, settings)
const names = reader.read().filter((name) => !INTERNAL_ARGUMENT.test(name))
write('names', names)
write('command-line', [...(await readCommandLine(runInProcess)), ...readNodeOptions(usage)])
write('routes', readRoutes(JSON.parse(readFileSync(join(release, 'docs/openapi.json'), 'utf8'))))
write('alerts', readAlerts(release))
write(
  'exit-codes',
  readExitCodes(exitCodes, names, (code) => exitCodeOf(new DureError(code, 'asked'))),
)

function write(name: string, lines: readonly string[]): void {
  const directory = join(import.meta.dirname, 'testdata', commit!)
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, `${name}.txt`), `${lines.join('\n')}\n`)
  process.stdout.write(`${name}: ${lines.length} lines\n`)
}
