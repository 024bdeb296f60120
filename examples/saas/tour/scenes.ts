/** The tour. Each scene calls the API over HTTP, and prints what the customers and the providers observed. */
import type pg from 'pg'
import { type AppProcess, until } from './app-process.ts'
import { Customer } from './customer.ts'
import type { OutsideWorld } from './outside-world.ts'

export interface Stage {
  readonly apiUrl: string
  readonly worldUrl: string
  readonly adminPassword: string
  readonly world: OutsideWorld
  readonly workers: readonly AppProcess[]
  readonly sql: pg.Client
}

type Cast = Stage & Readonly<Record<'acme' | 'globex' | 'initech', Customer>>

const say = (line: string) => console.log(`   ${line}`)

export async function runTour(stage: Stage): Promise<void> {
  const customer = (name: string) => new Customer(name, stage.apiUrl)
  const cast = { ...stage, acme: customer('acme'), globex: customer('globex'), initech: customer('initech') }
  const scenes = {
    'Sign-up and its welcome mail commit together': signUp,
    'An onboarding saga waits for the customer, or compensates': onboard,
    'Webhooks are ordered and fair per customer, and honour Retry-After': deliverWebhooks,
    'A burst of edits is re-indexed once': reindex,
    'Each tenant has its own digest schedule': scheduleDigests,
    'A retried payment is charged once': pay,
    'Each tenant may send 60 requests a minute': exceedRateLimit,
    'An export reports progress, and can be cancelled': cancelExport,
    'A paid plan runs more exports at a time': upgradePlan,
    'One tenant is suspended, and loses nothing': suspendTenant,
    'A worker shuts down in the middle of an export': shutDownWorker,
  }
  for (const [index, [title, scene]] of Object.entries(scenes).entries()) {
    console.log(`\n${index + 1}. ${title}`)
    await scene(cast)
  }
}

const mailTo = ({ mails }: OutsideWorld, { email }: Customer, subject: string) =>
  until(`"${subject}" to ${email}`, () => mails.find((mail) => mail.to === email && mail.subject === subject))

async function signUp({ world, worldUrl, acme, globex, initech }: Cast): Promise<void> {
  say(`acme signs up: ${await acme.signUp(worldUrl)}`)
  say(`acme signs up again: ${await acme.signUp(worldUrl)}, and the transaction rolls back`)
  say(`globex and initech sign up: ${await globex.signUp(worldUrl)}, ${await initech.signUp(worldUrl)}`)
  for (const customer of [acme, globex, initech]) await mailTo(world, customer, 'Welcome')
  say(
    `welcome mails: ${world.mails
      .map(({ to }) => to)
      .toSorted()
      .join(', ')}`,
  )
}

async function onboard({ world, acme, globex, initech }: Cast): Promise<void> {
  const all = [acme, globex, initech]
  const owners = () => all.flatMap(({ id, name }) => (world.buckets.has(id) ? [name] : [])).join(', ')
  const answer = async (customer: Customer, action: string) => {
    const { text } = await mailTo(world, customer, 'Welcome')
    await customer.call(`POST /signup/${text.split(' ').at(-1)}/${action}`)
  }
  await until('three buckets', () => world.buckets.size >= all.length)
  say(`storage buckets: ${owners()}`)
  await answer(acme, 'verify')
  say(
    `acme verifies its address, and receives "${(await mailTo(world, acme, 'Your workspace is ready')).subject}"`,
  )
  await answer(initech, 'reject')
  await until('the compensation', () => !world.buckets.has(initech.id))
  say(`initech rejects the sign-up. Storage buckets: ${owners()}`)
}

async function deliverWebhooks({ world, acme, globex }: Cast): Promise<void> {
  const calls = ({ name }: Customer, status: number) =>
    world.webhooks.filter((call) => call.tenant === name && call.status === status)
  const versions = (customer: Customer) =>
    calls(customer, 200)
      .map(({ version }) => version)
      .join(' ') || 'nothing'
  world.overloaded.add(acme.name)
  for (const customer of [acme, globex])
    for (let edit = 1; edit <= 5; edit++)
      await customer.call('PUT /api/documents/plan', { body: `draft ${edit}` })
  say("both save a document 5 times, while acme's endpoint responds with 429 and Retry-After: 3")
  await until("globex's webhooks", () => calls(globex, 200).length >= 5 && calls(acme, 429).length > 0)
  say(`globex has received versions ${versions(globex)}, and acme ${versions(acme)}`)
  world.overloaded.delete(acme.name)
  await until("acme's webhooks", () => calls(acme, 200).length >= 5)
  const waitedMs = calls(acme, 200)[0]!.atMs - calls(acme, 429).at(-1)!.atMs
  say(`${(waitedMs / 1_000).toFixed(1)} s after its last 429, acme receives versions ${versions(acme)}`)
}

async function reindex({ world, acme }: Cast): Promise<void> {
  const versions = () =>
    world.indexed.filter(({ tenantId }) => tenantId === acme.id).map(({ version }) => version)
  await until('the last version in the index', () => versions().includes(5))
  say(`of acme's 5 versions, the search index received: ${versions().join(' ')}`)
}

async function scheduleDigests({ world, acme, globex }: Cast): Promise<void> {
  for (const [customer, timeZone] of [
    [acme, 'Asia/Seoul'],
    [globex, 'America/New_York'],
  ] as const) {
    const { nextAt } = await customer.call<{ nextAt: string }>('PUT /api/digest', { timeZone })
    say(`${customer.name} chooses 09:00 in ${timeZone}. Next run: ${nextAt}`)
  }
  await acme.call('POST /api/digest/send')
  say(`acme asks for its digest now, and receives "${(await mailTo(world, acme, 'Your daily digest')).text}"`)
}

async function pay({ world, acme }: Cast): Promise<void> {
  for (const cents of [4_900, 4_900, 9_900]) {
    const response = await acme.request('POST /api/payments', { cents }, { 'idempotency-key': 'invoice-17' })
    say(
      `${cents} cents with the key invoice-17: ${response.status} ${response.ok ? await response.text() : ''}`.trim(),
    )
  }
  say(`calls to the payment provider: ${world.charges.length}`)
}

async function exceedRateLimit({ worldUrl, apiUrl, acme }: Cast): Promise<void> {
  const hooli = new Customer('hooli', apiUrl)
  await hooli.signUp(worldUrl)
  const responses = await Promise.all(Array.from({ length: 70 }, () => hooli.request('DELETE /api/digest')))
  const [allowed, refused] = [200, 429].map((status) =>
    responses.filter((response) => response.status === status),
  )
  const retryAfter = refused![0]?.headers.get('retry-after')
  say(
    `hooli sends 70 at once: ${allowed!.length} get 200, and ${refused!.length} get 429 with Retry-After: ${retryAfter}`,
  )
  say(`acme's next request: ${(await acme.request('GET /api/documents/plan')).status}`)
}

/** Starts an export of acme's documents, and waits until it has stalled after `done` of them. */
async function startStalledExport({ world, acme }: Cast, done: number) {
  world.stallAtOffset = done
  const started = await acme.startExport()
  const { state, progress } = await until('progress', () =>
    started.events.find((e) => e.progress?.done === done),
  )
  await until('the stalled upload', () => world.stalledUploads > 0)
  say(`acme's export is ${state}: ${progress!.done} of ${progress!.total} documents`)
  return started
}

async function cancelExport(cast: Cast): Promise<void> {
  const { world, sql, acme, globex } = cast
  await sql.query("insert into documents select $1, 'note-' || n, 'text' from generate_series(1, 999) n", [
    acme.id,
  ])
  const { id, events, ended } = await startStalledExport(cast, 300)
  say(`globex tries to cancel it: ${(await globex.request(`DELETE /api/exports/${id}`)).status}`)
  await acme.call(`DELETE /api/exports/${id}`)
  await ended
  await until('the worker to abort its upload', () => world.stalledUploads === 0)
  say(`acme cancels it: the export is ${events.at(-1)!.state}, and the worker has aborted its upload`)
}

/** Calls a route of the staff for one tenant, and returns the JSON of the response. */
async function asStaff<Result>(
  { apiUrl, adminPassword }: Cast,
  route: string,
  body?: object,
): Promise<Result> {
  const [method, path] = route.split(' ')
  const headers = { authorization: `Basic ${btoa(`admin:${adminPassword}`)}` }
  const response = await fetch(`${apiUrl}/tenants/${path}`, { method, headers, body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`${route} responded with ${response.status}: ${await response.text()}`)
  return (await response.json()) as Result
}

async function upgradePlan(cast: Cast): Promise<void> {
  const { world, globex } = cast
  world.stallAtOffset = 0
  const ids: string[] = []
  while (ids.length < 8) ids.push((await globex.call<{ id: string }>('POST /api/exports')).id)
  await until('the exports of the free plan', () => world.stalledUploads >= 2)
  say(`globex starts ${ids.length} exports on the free plan. Running: ${world.stalledUploads}`)
  await asStaff(cast, `PUT ${globex.id}/plan`, { plan: 'paid' })
  await until('the exports of the paid plan', () => world.stalledUploads >= 5)
  say(`globex gets the paid plan. Running: ${world.stalledUploads}`)
  for (const id of ids.toReversed()) await globex.call(`DELETE /api/exports/${id}`)
  await until('the workers to abort the uploads', () => world.stalledUploads === 0)
}

async function suspendTenant(cast: Cast): Promise<void> {
  const { world, acme, globex } = cast
  const earlier = world.webhooks.length
  const versions = ({ name }: Customer) =>
    world.webhooks.slice(earlier).flatMap(({ tenant, version }) => (tenant === name ? [version] : []))
  await asStaff(cast, `PUT ${globex.id}/suspension`)
  for (const customer of [globex, acme])
    for (let edit = 1; edit <= 3; edit++)
      await customer.call('PUT /api/documents/plan', { body: `draft ${edit}` })
  say('globex is suspended, and both save a document 3 times')
  await until("acme's webhooks", () => versions(acme).length >= 3)
  const { backlog } = await asStaff<{ backlog: number }>(cast, `GET ${globex.id}/webhooks`)
  say(`acme has received versions ${versions(acme).join(' ')}. Waiting for globex: ${backlog}`)
  await asStaff(cast, `DELETE ${globex.id}/suspension`)
  await until("globex's webhooks", () => versions(globex).length >= 3)
  say(`the suspension ends, and globex receives versions ${versions(globex).join(' ')}`)
}

async function shutDownWorker(cast: Cast): Promise<void> {
  const { world, workers } = cast
  const { id, events, ended } = await startStalledExport(cast, 600)
  const startOf = ({ log }: AppProcess) => log.find(({ msg, job }) => msg === 'export started' && job === id)
  const first = await until('the log of the export', () => workers.find(startOf))
  const second = workers.find((worker) => worker !== first)!
  world.stallAtOffset = undefined
  say(
    `${first.name} gets SIGTERM, waits a second, releases the job, and exits with code ${await first.stop()}`,
  )
  const { done, attempt } = await until('the other worker', () => startOf(second))
  say(`${second.name} resumes after ${done} documents, still in attempt ${attempt}`)
  await ended
  const { state, result } = events.at(-1)!
  const uploads = world.uploads.filter(({ file }) => file === id)
  say(`the export is ${state}: ${result?.documents} documents in ${uploads.length} uploads`)
}
