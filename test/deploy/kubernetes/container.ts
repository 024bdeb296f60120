import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { dirname } from 'node:path'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import type { IPodSpec } from 'kubernetes-models/v1/PodSpec'
import { kustomization, ROOT } from './manifests.ts'

/** What the kubelet gives a pod besides its specification. */
export interface Sandbox {
  readonly podName: string
  readonly spec: IPodSpec
  readonly networkNamespace: string
  /** The volumes, each as an option of bubblewrap with its source and destination. */
  readonly mounts: readonly (readonly string[])[]
  readonly env: Readonly<Record<string, string>>
}

/** The file system of deploy/Containerfile, with this checkout as the installed package. */
const IMAGE = [
  ...['/usr', '/bin', '/lib', '/lib64', ROOT, process.execPath].map((path) => ['--ro-bind-try', path, path]),
  ['--symlink', ROOT, '/opt/dure/node_modules/dure'],
]

/** A command that runs as process 1, with the pod's user, environment and volumes, on a read-only root. */
export class Container {
  output = ''
  readonly exitCode: Promise<number | null>
  readonly #child: ChildProcess
  readonly #pid: Promise<number>

  /** Runs the command of the pod's container, or else `command`, such as that of a probe. */
  constructor(sandbox: Sandbox, command?: readonly string[]) {
    const [container] = sandbox.spec.containers
    const { runAsUser, runAsGroup } = sandbox.spec.securityContext!
    const env = environmentOf(sandbox)
    const own = [...container!.command!, ...(container!.args ?? [])].map((word) => expand(word, env))
    const line = [
      'netns',
      'exec',
      sandbox.networkNamespace,
      'bwrap',
      '--unshare-pid',
      '--as-pid-1',
      '--info-fd',
      '3',
      '--dev',
      '/dev',
      '--proc',
      '/proc',
      ...[...sandbox.mounts, ...IMAGE].flatMap((mount) => [...createParents(mount[2]!), ...mount]),
      '--remount-ro',
      '/',
      '--chdir',
      '/opt/dure',
      'setpriv',
      `--reuid=${runAsUser}`,
      `--regid=${runAsGroup}`,
      '--clear-groups',
      '--no-new-privs',
      ...(command ?? own),
    ]
    this.#child = spawn('ip', line, { env, stdio: ['ignore', 'pipe', 'pipe', 'pipe'] })
    for (const stream of [this.#child.stdout!, this.#child.stderr!])
      stream.on('data', (chunk: Buffer) => (this.output += chunk))
    this.#pid = text(this.#child.stdio[3] as Readable).then((info) => JSON.parse(info)['child-pid'])
    this.exitCode = once(this.#child, 'close').then(([code]) => code)
  }

  /** Signals process 1, and waits for its exit code. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> {
    const pid = await this.#pid
    if (this.#child.exitCode === null) process.kill(pid, signal)
    return this.exitCode
  }
}

/** Creates the parents of a mount point explicitly, because bubblewrap would let only root enter them. */
function createParents(path: string): string[] {
  const parent = dirname(path)
  return parent === '/' ? [] : [...createParents(parent), '--dir', parent]
}

function environmentOf({ podName, spec, env: given }: Sandbox): Record<string, string> {
  const fields: Record<string, string> = {
    'metadata.name': podName,
    'metadata.namespace': kustomization.namespace,
    "metadata.labels['topology.kubernetes.io/zone']": '',
  }
  const env: Record<string, string> = {
    PATH: `${dirname(process.execPath)}:/usr/sbin:/usr/bin:/bin`,
    // This makes the checkout load bundled programs, as the package does.
    NODE_OPTIONS: process.env.NODE_OPTIONS ?? '',
    ...given,
  }
  for (const { name, value, valueFrom } of spec.containers[0]!.env ?? [])
    env[name] = value === undefined ? fields[valueFrom!.fieldRef!.fieldPath]! : expand(value, env)
  return env
}

const expand = (word: string, env: Readonly<Record<string, string>>): string =>
  word.replaceAll(/\$\((\w+)\)/g, (reference, name: string) => env[name] ?? reference)
