import { listPages, programOf, readPage } from './page.ts'

const ON_POSTGRES =
  'const engine = postgres({ url: process.env.DATABASE_URL! })\nconst dure = await open({ engine })'

/** A chapter of the handbook opens PostgreSQL, where `handbook.system.test.ts` runs its first example. Here it needs no server. */
export const onDirectory = (page: string): string =>
  page.replace(ON_POSTGRES, "const dure = await open({ directory: './data' })")

const readProgram = async (path: string) => ({ path, text: onDirectory(await readPage(path)) })

/** Guides that end with the reference of their API. */
const guidesWithApi = [
  'docs/guides/blobs.md',
  'docs/guides/caching.md',
  'docs/guides/rate-limiting.md',
  'docs/guides/reservations.md',
  'docs/learn/crdt.md',
  'docs/learn/placement.md',
  'docs/learn/time.md',
]

/** The reference pages that have code. The code of each is one program. */
export const reference = (
  await Promise.all([...listPages('docs/reference'), ...guidesWithApi].map(readProgram))
).filter(({ text }) => programOf(text) !== '')
/** Other guides whose code is one program. */
const guides = await Promise.all(
  [
    'docs/operating/dashboard.md',
    'docs/guides/indexes.md',
    'docs/guides/sagas.md',
    'docs/guides/services.md',
    'docs/operating/traces.md',
    'docs/guides/event-sourcing.md',
    'docs/guides/databases.md',
    'docs/guides/two-databases.md',
    'docs/guides/shards.md',
  ].map(readProgram),
)

/** The pages whose code `test/pages/api-page` compiles and runs. */
export const programPages = [...reference, ...guides]
