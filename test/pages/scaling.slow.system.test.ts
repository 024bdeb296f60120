import { expect, test } from 'vitest'
import { programOf, readPage, runProgram } from '../support/pages/page.ts'
import { createDatabase } from '../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'

// api-page.slow.system.test.ts compiles it, together with the other pages.
const page = await readPage('docs/stores/scaling.md')

const BEFORE = `import { mkdirSync, writeFileSync } from 'node:fs'
  mkdirSync('drizzle/meta', { recursive: true })
  writeFileSync('drizzle/meta/_journal.json', JSON.stringify({ entries: [{ when: 1, tag: 'carts' }] }))
  writeFileSync('drizzle/carts.sql', 'create table "carts" ("id" integer primary key, "tenant" text)')`

const AFTER = `const read = async () => (await stores.transaction('acme', (tx) => tx.query('select is_mailed, carts.id from orders, carts'))).rows[0]
  while (!(await read()).is_mailed) await new Promise((resolve) => setTimeout(resolve, 50))
  console.log(JSON.stringify(await read()))`

test.runIf(requirePostgres())(
  'the code of the scaling guide runs, and its program ends once the stores are closed',
  { timeout: 240_000 },
  async () => {
    await using server = new PostgresServer('fsync = off\n')
    await server.start()
    const urls = {
      DATABASE_A: await createDatabase(server.url),
      DATABASE_B: await createDatabase(server.url),
    }
    const setUrls = `Object.assign(process.env, ${JSON.stringify(urls)})`
    const output = await runProgram('scaling.mts', [BEFORE, setUrls, programOf(page, AFTER)].join('\n'))
    expect(JSON.parse(output)).toEqual({ is_mailed: true, id: 8 })
  },
)
