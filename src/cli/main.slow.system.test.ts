import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { freePorts } from '../proof/clusters/free-ports.ts'
import { TestCluster } from './testing/command-line.ts'
import { runInProcess } from './testing/run-in-process.ts'

/** Generous polling options, because these tests run real processes on a machine that may be busy. */
const patient = { timeout: 20_000, interval: 100 }

describe('five processes, driven through the command line', { timeout: 90_000 }, () => {
  let cluster: TestCluster
  beforeAll(async () => {
    cluster = await TestCluster.create()
    writeFileSync(join(cluster.directory, 'places.jsonl'), places(500))
    await cluster.up(
      '--nodes',
      '5',
      '--import',
      join(cluster.directory, 'places.jsonl'),
      '--key',
      '{country}/{name}',
    )
  }, 90_000)
  afterAll(() => cluster.dispose())

  const places = (count: number) =>
    Array.from({ length: count }, (_, i) =>
      JSON.stringify({ country: i % 2 ? 'KR' : 'AD', name: `place-${i}`, i }),
    ).join('\n')
  const states = async () =>
    (await cluster.json('status')).nodes.map(
      ({ status, process }: { status: { state: string } | null; process: string }) =>
        status?.state ?? process,
    )

  test('up prints the node addresses, imports, and suggests commands', () => {
    expect(cluster.messages).toContain(
      `http://127.0.0.1:${cluster.basePort + 4}  127.0.0.1:${cluster.basePort + 105}`,
    )
    expect(cluster.messages).toMatch(/imported {2}500 records of places\.jsonl in /)
    expect(cluster.messages).toContain('npx dure partition --split "1,2|3,4,5"')
    expect(cluster.messages).toContain(`curl localhost:${cluster.basePort}/status`)
  })

  test('status shows one leader and four followers', async () => {
    // Retry, because on a busy machine `dure status` may time out waiting for a node.
    await vi.waitFor(async () => {
      expect((await states()).toSorted()).toEqual(['follower', 'follower', 'follower', 'follower', 'leader'])
      const { stdout, stderr, code } = await cluster.run('status')
      expect(stdout.split('\n')[0]).toMatch(/^NODE {2}ROLE +TERM +COMMIT +APPLIED +LAG +LOG {2}CANNOT REACH$/)
      expect(stderr).toMatch(/node \d leads in term \d+; 5 of 5 nodes answer/)
      expect(code).toBe(0)
    }, patient)
  })

  test('keys are written, read, listed and deleted', async () => {
    const put = await cluster.runProcess('put', 'city:seoul', '{"population":9602000}')
    expect(put).toMatchObject({
      code: 0,
      stdout: '',
      stderr: expect.stringMatching(/^done {2}city:seoul is at version \d+\n$/),
    })
    expect(await cluster.runProcess('get', 'city:seoul')).toEqual({
      code: 0,
      stdout: '{"population":9602000}',
      stderr: '',
    })
    expect(await cluster.json('get', 'city:seoul')).toMatchObject({
      exists: true,
      encoding: 'json',
      value: { population: 9602000 },
    })
    expect(await cluster.runProcess('get', 'city:atlantis')).toEqual({
      code: 1,
      stdout: '',
      stderr: 'there is no key "city:atlantis" in keyspace default\n',
    })
    const list = await cluster.runProcess('list', 'KR/', '--limit', '2')
    expect(list.stdout).toBe(
      'KR/place-1\t{"country":"KR","name":"place-1","i":1}\nKR/place-101\t{"country":"KR","name":"place-101","i":101}\n',
    )
    expect(list.stderr).toContain('there are more')
    expect(await cluster.json('delete', 'city:seoul')).toEqual({ key: 'city:seoul', existed: true })
    expect((await cluster.runProcess('get', 'city:seoul')).code).toBe(1)
  })

  test('a network partition: the majority continues, the minority refuses, and healing loses nothing', async () => {
    await vi.waitFor(async () => {
      const cut = await cluster.run('partition', '--split', '1,2|3,4,5')
      expect(cut.stderr).toMatch(/3, 4, 5 {2}majority {2}node [345] leads in term \d+, after /)
      const { nodes } = await cluster.json('status')
      expect(nodes[0].status.unreachable).toEqual([3, 4, 5])
      expect(nodes[4].status.unreachable).toEqual([1, 2])
    }, patient)

    const accepted = await cluster.run('put', 'during', 'the cut')
    expect(accepted.code).toBe(0)
    const refused = await cluster.run('put', 'minority', 'x', '--node', '1', '--timeout-ms', '2000')
    expect(refused).toMatchObject({ code: 3, stdout: '', stderr: expect.stringContaining('outcome: ') })
    const read = await cluster.run('get', 'during', '--node', '2', '--timeout-ms', '2000', '--json')
    expect(read.code).toBe(3)
    expect(JSON.parse(read.stderr).error).toMatchObject({ outcome: 'failed' })

    const old = await cluster.run('get', 'during', '--node', '2', '--consistency', 'eventual')
    expect(old).toMatchObject({ code: 1, stderr: expect.stringContaining('there is no key "during"') })

    await expect
      .poll(async () => (await cluster.run('heal')).stderr)
      .toMatch(/^healed {2}node \d leads in term/)
    for (const node of ['1', '2', '3', '4', '5']) {
      await vi.waitFor(
        async () => expect((await cluster.run('get', 'during', '--node', node)).stdout).toBe('the cut'),
        patient,
      )
    }
    if (refused.stderr.includes('outcome: failed'))
      expect((await cluster.run('get', 'minority')).code).toBe(1)
  })

  test('a leaderless keyspace: both sides of a network partition keep using it, and converge afterwards', async () => {
    const of = ['--keyspace', 'features']
    const made = await cluster.run('keyspace', 'create', 'features', '--write', '1', '--read', '1')
    expect(made.stderr).toMatch(/^done {2}features: any running node accepts reads and writes/)
    expect((await cluster.run('keyspace', 'list')).stdout).toMatch(
      /features +copies 3, write 1, read 1, conflicts newest/,
    )
    // Make sure that every node knows the new keyspace before the network is partitioned. A node that is cut off
    // earlier could not serve it.
    for (const node of ['1', '2', '3', '4', '5'])
      expect(await cluster.run('keyspace', 'where', 'features', 'user-7', '--node', node)).toMatchObject({
        code: 0,
      })
    await cluster.run('partition', '--split', '1,2|3,4,5')
    for (const node of ['1', '4']) {
      expect(await cluster.run('put', 'user-7', `"by ${node}"`, ...of, '--node', node)).toMatchObject({
        code: 0,
      })
    }
    await expect
      .poll(async () => (await cluster.run('get', 'user-7', ...of, '--node', '2')).stdout)
      .toBe('"by 1"')
    await cluster.run('heal')
    const strong = await cluster.run('get', 'user-7', ...of, '--consistency', 'strong')
    expect(strong.stderr).toContain('features is leaderless and does not support a strong read')
    let told = ''
    await vi.waitFor(async () => {
      const { code, stdout } = await cluster.run('keyspace', 'repair', 'features')
      told += stdout
      expect(code, 'all nodes answer each other again').toBe(0)
    }, patient)
    expect(told).toMatch(/^KEY.+\nuser-7 +node \d +node \d/)
    await vi.waitFor(async () => {
      const { nodes } = await cluster.json('keyspace', 'where', 'features', 'user-7')
      expect(nodes).toHaveLength(3)
      expect(new Set(nodes.map(({ version }: { version: number }) => version)).size).toBe(1)
      const metrics = await (await fetch(`http://127.0.0.1:${cluster.basePort}/metrics`)).text()
      expect(metrics).toMatch(/dure_keyspace_keys\{keyspace="features"\} [01]\n/)
      const { nodes: sizes } = await cluster.json('keyspace', 'distribution', 'features')
      expect(sizes.reduce((sum: number, { keys }: { keys: number }) => sum + keys, 0)).toBe(3)
    }, patient)
  })

  test('pacelc measures availability during a network partition, and then heals it', async () => {
    const { stdout, stderr } = await cluster.run('pacelc', 'features', 'accounts', '--calls', '3')
    expect(stderr).toMatch(/are kept for the next run: pacelc-\w+, pacelc-\w+/)
    const [features, accounts] = stdout.split('\n\n')
    expect(features).toMatch(/refuses strong, causal\nCALL +WHOLE .+ CUT 1,2 .+ CUT 3,4,5 /)
    // The three column groups show the healthy network, and the minority and majority sides of the network partition.
    expect(features).toMatch(/^write( +\d+ % +[\d.]+ ms +–){3}$/m)
    expect(accounts).toMatch(/^write .+ ms +– +0 % +– +– .+ ms +–$/m)
    expect((await cluster.run('list', '--keyspace', 'accounts', '--node', '1')).stderr).toContain(
      'has no keys',
    )
  })

  test('a counter adds up the increments sent to each node', async () => {
    await cluster.run('keyspace', 'create', 'likes', '--type', 'counter')
    for (const node of ['1', '4'])
      expect(await cluster.run('keyspace', 'add', 'likes', 'post-7', '2', '--node', node)).toMatchObject({
        code: 0,
      })
    // Poll, because a read may miss an increment at first: counters use a sloppy quorum, and the previous test has only
    // just healed a network partition.
    await vi.waitFor(
      async () => expect((await cluster.run('get', 'post-7', '--keyspace', 'likes')).stdout).toBe('4'),
      patient,
    )
    expect((await cluster.run('put', 'post-7', '5', '--keyspace', 'likes')).stderr).toContain(
      'dure keyspace add',
    )
  })

  test('a keyspace with a primary: each write is on two nodes, and the progress of the replicas is reported', async () => {
    const made = await cluster.run('keyspace', 'create', 'orders', '--copy', 'primary')
    expect(made.stderr).toBe('done  orders: reads are never stale; 2 of the 3 replicas must be up\n')
    const put = ['put', 'o-1', '40', '--keyspace', 'orders', '--acknowledge', '3']
    expect((await cluster.run(...put)).code).toBe(0)
    const copies = await vi.waitFor(async () => {
      const { copies, epoch } = await cluster.json('keyspace', 'where', 'orders')
      expect(copies.map(({ state }: { state: string }) => state).sort()).toEqual([
        'in step',
        'in step',
        'primary',
      ])
      expect(epoch).toBeGreaterThan(0)
      return copies
    }, patient)
    const outside = ['1', '2', '3', '4', '5'].find(
      (id) => !copies.some(({ node }: { node: number }) => node === Number(id)),
    )!
    expect((await cluster.run('get', 'o-1', '--keyspace', 'orders', '--node', outside)).stdout).toBe('40')
    expect((await cluster.run('keyspace', 'lost', 'orders')).stderr).toBe('no loss is recorded for orders\n')
  })

  test('a split keyspace is searched, placed, drained and rebalanced', async () => {
    await cluster.run('keyspace', 'create', 'tenants', '--split', 'directory')
    await cluster.run('put', 'acme/1', '{"name":"Phone","price":9}', '--keyspace', 'tenants')
    await cluster.run('keyspace', 'place', 'tenants', 'acme', '--on', '5')
    await expect
      .poll(async () => (await cluster.json('keyspace', 'where', 'tenants', 'acme/1')).nodes)
      .toContain(5)
    expect((await cluster.run('member', 'drain', '2')).stderr).toContain(
      'node 2 leads no partition, and keeps none',
    )
    await cluster.run('member', 'drain', '2', '--undo')
    expect((await cluster.run('keyspace', 'rebalance')).stdout).toMatch(/^copy \d → 2 .+ node 2 keeps 0\)/)
    await expect.poll(async () => (await cluster.run('keyspace', 'rebalance', '--plan')).stdout).toBe('')
    expect((await cluster.run('keyspace', 'distribution', 'tenants')).stdout).toContain('LAST MOVED BECAUSE')
    await cluster.run('keyspace', 'rebalance', '--auto', 'on')
    expect((await cluster.run('keyspace', 'rebalance', '--plan')).stderr).toContain(
      'automatic rebalancing is on',
    )
    expect(await cluster.json('keyspace', 'rebalance', '--auto', 'off')).toEqual({ auto: false })
    const found = await cluster.run(
      'query',
      'tenants',
      '--where',
      'name contains "phone"',
      '--select',
      'price',
    )
    expect(found.stdout).toBe('acme/1\t{"price":9}\n')
  })

  test('a node is killed, started, paused and resumed', async () => {
    expect((await cluster.run('kill', '3')).stderr).toBe('node 3 is dead\n')
    expect((await states())[2]).toBe('dead')
    expect((await cluster.run('status')).stdout).toMatch(/^3 {5}dead .* killed by SIGKILL$/m)
    expect((await cluster.run('kill', '3')).code).toBe(64)
    expect((await cluster.run('start', '3')).stderr).toBe('node 3 is running\n')
    expect((await cluster.run('pause', '4')).stderr).toBe('node 4 is paused\n')
    expect((await states())[3]).toBe('paused')
    await vi.waitFor(async () => expect((await cluster.run('put', 'without', '4')).code).toBe(0), patient)
    expect((await cluster.run('resume', '4')).stderr).toBe('node 4 runs again\n')
    await vi.waitFor(
      async () => expect((await states()).filter((state: string) => state === 'follower')).toHaveLength(4),
      patient,
    )
    await expect
      .poll(() => cluster.messages)
      .toMatch(/node 3 {2}killed\n.*node 3 {2}started\n.*node 4 {2}paused\n.*node 4 {2}resumed\n/s)
  })

  test('a node that another process kills is reported', async () => {
    const follower = await vi.waitFor(async () => {
      const { nodes } = await cluster.json('status')
      return nodes.find(({ status }: { status: { state: string } | null }) => status?.state === 'follower')
        .node
    }, patient)
    const [{ pid }] = (await import('../cluster/supervisor/control-client.ts')
      .then(({ askSupervisor }) => askSupervisor(cluster.directory, { command: 'nodes' }))
      .then((all) => all.filter(({ node }) => node === follower))) as [{ pid: number }]
    process.kill(pid, 'SIGKILL')
    await vi.waitFor(
      () => expect(cluster.messages).toContain(`node ${follower}  died (killed by SIGKILL)`),
      patient,
    )
    expect((await cluster.run('start', String(follower))).code).toBe(0)
  })

  test('a second up on the same directory is refused', async () => {
    const { code, stderr } = await cluster.run('up')
    expect(code).toBe(3)
    expect(stderr).toContain(`a cluster already runs in ${cluster.directory}`)
  })

  test('a port that is in use is reported, with advice', async () => {
    const other = await TestCluster.create()
    const { code, stderr } = await other.run('up', '--nodes', '1', '--base-port', String(cluster.basePort))
    expect(code).toBe(3)
    expect(stderr).toContain(`port ${cluster.basePort} (HTTP of node 1) is in use`)
    expect(stderr).toContain('--base-port')
    await other.dispose()
  })

  test('Ctrl-C stops the cluster cleanly, the next start has all data, and a missing node directory is reported', async () => {
    await cluster.run('put', 'kept', 'yes')
    expect(await cluster.stop()).toBe(0)
    expect(cluster.messages).toMatch(/stopping …\nstopped\n$/)
    expect((await cluster.run('status')).code).toBe(3)
    const asked = await cluster.run('get', 'kept')
    expect(asked).toMatchObject({ code: 3, stdout: '' })
    expect(asked.stderr).toContain(`the cluster in ${cluster.directory} is stopped: start it with dure up`)

    await cluster.up('--import', join(cluster.directory, 'places.jsonl'), '--key', '{country}/{name}')
    expect(cluster.messages).toContain('already imported')
    expect((await cluster.run('get', 'kept')).stdout).toBe('yes')
    await cluster.stop()

    rmSync(join(cluster.directory, 'node-2'), { recursive: true })
    await expect(cluster.up()).rejects.toThrow(/node 2: .*/)
    expect(await cluster.stop()).toBe(3)
  })
})

describe('without a cluster', () => {
  let cluster: TestCluster
  beforeAll(async () => {
    cluster = await TestCluster.create()
  })
  afterAll(() => cluster.dispose())

  test.for([
    [['status'], 3, 'no cluster was started in'],
    [['kill', '1'], 3, 'no cluster is running in'],
    [['statsu'], 64, 'Did you mean status?'],
    [['list', '--lmit', '3'], 64, 'Did you mean --limit?'],
    [['put', 'only-a-key'], 64, "missing required argument 'value'"],
    [['get', 'a', '--node', '120'], 64, 'Use a whole number from 1 to 99.'],
    [['get', 'a', '--connect', 'nowhere'], 64, 'is not an address'],
    [['get', 'a', '--connect', 'http://127.0.0.1:8080'], 64, 'is a URL'],
    [['get', 'a', '--consistency', 'maybe'], 64, 'Allowed choices are strong, causal, eventual'],
    [['up', '--import', 'x.json'], 64, '--import needs --key'],
    [['up', '--nodes', '0'], 64, 'Use a whole number from 1 to 9.'],
    [['kill', 'one'], 64, 'Use a whole number from 1 to 99.'],
    [['member', 'remove', 'one'], 64, 'Use a whole number from 1 to 65535.'],
    [['put', 'a', 'b', '--ttl', '1ms'], 64, 'Use a time from 100ms to 365d.'],
    [['restore', 'a.dure', '--into', 'b', '--connect', 'a:1'], 64, 'omit --connect'],
    [['conformance', '--engine', 'embedded', '--connect', 'a:1'], 64, '--connect requires --engine remote'],
    [['partition'], 64, "required option '--split <groups>' not specified"],
  ] as const)('%j exits with the code %d', async ([args, code, message]) => {
    const found = await runInProcess([...args, '--directory', cluster.directory])
    expect(found).toMatchObject({ code, stdout: '' })
    expect(found.stderr).toContain(message)
  })

  test('a write to an address where nothing listens fails, and the process exits with 3', async () => {
    const [port] = await freePorts(1)
    const { code, stderr } = await cluster.runProcess(
      'put',
      'a',
      'b',
      '--connect',
      `127.0.0.1:${port}`,
      '--timeout-ms',
      '1000',
    )
    expect(code).toBe(3)
    expect(stderr).toContain('outcome: failed')
  })

  test('help begins with example commands', async () => {
    const { code, stdout } = await cluster.runProcess('--help')
    expect(code).toBe(0)
    expect(stdout).toMatch(/^ {2}dure up +five nodes on this machine/)
  })
})
