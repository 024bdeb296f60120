import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  chownSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { IStatefulSet } from 'kubernetes-models/apps/v1/StatefulSet'
import type { ICronJob } from 'kubernetes-models/batch/v1/CronJob'
import type { IPodSpec } from 'kubernetes-models/v1/PodSpec'
import type { IVolume } from 'kubernetes-models/v1/Volume'
import { issueCertificate } from '../../../src/cli/certificates/issue-certificate.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { Container, type Sandbox } from './container.ts'
import { kustomization, MANIFESTS, manifest } from './manifests.ts'

const API_ADDRESS = '10.0.0.1'
const statefulSet = manifest<IStatefulSet>('StatefulSet', 'dure').spec!
const podSpec = statefulSet.template.spec!
const peerDomain = `${statefulSet.serviceName}.${kustomization.namespace}.svc`

const authority = await issueCertificate({ name: 'Kubernetes', days: 1 })
const apiServer = await issueCertificate({ name: 'api', hosts: [API_ADDRESS], days: 1 }, authority)

const ip = (...args: readonly string[]): Buffer => execFileSync('ip', args)

interface Pod {
  readonly address: string
  readonly sandbox: Sandbox
  readonly container: Container
  isReady: boolean
}

/**
 * Plays the kubelet, the DNS and the API server for the manifests. Each pod gets a network namespace and a new IP
 * address. The host's network and files are not changed.
 */
export class LocalKubernetes {
  readonly directory = temporaryDirectory('kubernetes')
  /** The files of the secret `dure-certificates`. */
  readonly secret = this.#makeDirectory('secret')
  readonly #hub = `dure-pods-${process.pid}`
  readonly #pods = new Map<number, Pod>()
  #lastHost = 1
  #api: ChildProcess | undefined

  constructor() {
    ip('netns', 'add', this.#hub)
    ip('-n', this.#hub, 'link', 'add', 'switch', 'address', '02:00:00:00:00:01', 'type', 'bridge')
    ip('-n', this.#hub, 'address', 'add', `${API_ADDRESS}/24`, 'dev', 'switch')
    for (const link of ['lo', 'switch']) ip('-n', this.#hub, 'link', 'set', link, 'up')
    for (const name of ['configmaps', 'account']) this.#makeDirectory(name)
    this.#write('server.crt', apiServer.certificate)
    this.#write('server.key', apiServer.key.export({ type: 'pkcs8', format: 'pem' }))
    this.#write('account/ca.crt', authority.certificate)
    this.#write('account/token', 'token')
    this.#publishNames()
    this.startApi()
  }

  startApi(): void {
    const program = fileURLToPath(new URL('./api-server.ts', import.meta.url))
    const command = [process.execPath, program, this.directory, kustomization.namespace]
    this.#api = spawn('ip', ['netns', 'exec', this.#hub, ...command], { stdio: 'inherit' })
  }

  async stopApi(): Promise<void> {
    if (this.#api?.kill()) await once(this.#api, 'exit')
  }

  /** Starts a pod of the StatefulSet. Its DNS name resolves only once it has been probed. */
  startPod(ordinal: number): void {
    const host = ++this.#lastHost
    const network = `${this.#hub}-${host}`
    const address = `10.0.0.${host}`
    ip('netns', 'add', network)
    ip('-n', this.#hub, 'link', 'add', `to-${host}`, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', network)
    ip('-n', this.#hub, 'link', 'set', `to-${host}`, 'master', 'switch', 'up')
    ip('-n', network, 'address', 'add', `${address}/24`, 'dev', 'eth0')
    for (const link of ['lo', 'eth0']) ip('-n', network, 'link', 'set', link, 'up')
    const claims = statefulSet.volumeClaimTemplates!.map(({ metadata }) => ({
      name: metadata!.name!,
      persistentVolumeClaim: { claimName: `${metadata!.name}-dure-${ordinal}` },
    }))
    const spec = { ...podSpec, volumes: [...podSpec.volumes!, ...claims] }
    const sandbox = this.#sandbox(`dure-${ordinal}`, spec, network)
    this.#pods.set(ordinal, { address, sandbox, container: new Container(sandbox), isReady: false })
  }

  /** Deletes a pod, gracefully or as by a power failure. Returns the exit code of its container. */
  async deletePod(ordinal: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> {
    const { sandbox, container } = this.#pods.get(ordinal)!
    this.#pods.delete(ordinal)
    this.#publishNames()
    if (signal === 'SIGTERM') {
      const hook = new Container(sandbox, podSpec.containers[0]!.lifecycle!.preStop!.exec!.command)
      if ((await hook.exitCode) !== 0) throw new Error(`the preStop hook failed: ${hook.output}`)
    }
    const code = await container.stop(signal)
    ip('netns', 'delete', sandbox.networkNamespace)
    console.log(`${sandbox.podName} ended with ${code}:\n${container.output}`)
    return code
  }

  async deleteAllPods(): Promise<void> {
    await Promise.all([...this.#pods.keys()].map((ordinal) => this.deletePod(ordinal, 'SIGKILL')))
  }

  logOf(ordinal: number): string {
    return this.#pods.get(ordinal)!.container.output
  }

  /** Runs a probe of the pod, and updates the DNS. Returns `passed`, or the probe's output. */
  async probe(ordinal: number, kind: 'startupProbe' | 'livenessProbe' | 'readinessProbe'): Promise<string> {
    const pod = this.#pods.get(ordinal)!
    const probe = new Container(pod.sandbox, podSpec.containers[0]![kind]!.exec!.command)
    const hasPassed = (await probe.exitCode) === 0
    if (kind === 'readinessProbe') pod.isReady = hasPassed
    this.#publishNames()
    return hasPassed ? 'passed' : probe.output
  }

  /** Runs the job of a CronJob, or another command in its pod. `edit` changes the JSON of the pod's specification. */
  async runJob(name: string, { command, edit = (json) => json }: JobOptions = {}): Promise<JobResult> {
    const { spec } = manifest<ICronJob>('CronJob', name).spec!.jobTemplate.spec!.template
    const sandbox = this.#sandbox(name, JSON.parse(edit(JSON.stringify(spec))), this.#hub)
    const job = new Container(sandbox, command)
    return { code: await job.exitCode, output: job.output }
  }

  /** Runs a command with the credentials and mounts of a node's pod, but needs no particular pod to be running. */
  async runAsNode(command: readonly string[]): Promise<JobResult> {
    const spec = { ...podSpec, volumes: [...podSpec.volumes!, { name: 'data', emptyDir: {} }] }
    const container = new Container(this.#sandbox('dure-0', spec, this.#hub), command)
    return { code: await container.exitCode, output: container.output }
  }

  /** The directory of a PersistentVolumeClaim. */
  volume(claimName: string): string {
    return join(this.directory, 'volumes', claimName)
  }

  deleteVolume(ordinal: number): void {
    rmSync(this.volume(`data-dure-${ordinal}`), { recursive: true })
  }

  deleteConfigMaps(): void {
    rmSync(join(this.directory, 'configmaps'), { recursive: true })
    this.#makeDirectory('configmaps')
  }

  async close(): Promise<void> {
    await this.deleteAllPods()
    await this.stopApi()
    ip('netns', 'delete', this.#hub)
    rmSync(this.directory, { recursive: true })
  }

  #sandbox(podName: string, spec: IPodSpec, networkNamespace: string): Sandbox {
    const mounts = spec.containers[0]!.volumeMounts!.map(({ name, mountPath, readOnly }) => {
      const volume = spec.volumes!.find((candidate) => candidate.name === name)!
      return [
        readOnly ? '--ro-bind' : '--bind',
        this.#provide(volume, spec.securityContext!.fsGroup!),
        mountPath,
      ]
    })
    mounts.push(['--ro-bind', join(this.directory, 'hosts'), '/etc/hosts'])
    if (spec.automountServiceAccountToken !== false)
      mounts.push([
        '--ro-bind',
        join(this.directory, 'account'),
        '/var/run/secrets/kubernetes.io/serviceaccount',
      ])
    const env = { KUBERNETES_SERVICE_HOST: API_ADDRESS, KUBERNETES_SERVICE_PORT: '443' }
    return { podName, spec, networkNamespace, mounts, env }
  }

  /** Creates the directory of a volume. As with `fsGroup`, root owns its files and the group has access. */
  #provide({ persistentVolumeClaim: claim, secret, projected, configMap }: IVolume, group: number): string {
    const directory = claim ? this.volume(claim.claimName) : mkdtempSync(join(this.directory, 'volume-'))
    mkdirSync(directory, { recursive: true })
    chownSync(directory, 0, group)
    chmodSync(directory, 0o2775)
    const secrets = secret ? [secret] : (projected?.sources?.map((source) => source.secret!) ?? [])
    for (const { items = readdirSync(this.secret).map((key) => ({ key, path: key })) } of secrets) {
      for (const { key, path } of items) {
        copyFileSync(join(this.secret, key), join(directory, path))
        chownSync(join(directory, path), 0, group)
        chmodSync(join(directory, path), (secret ?? projected)!.defaultMode!)
      }
    }
    const generator = kustomization.configMapGenerator.find(({ name }) => name === configMap?.name)
    for (const file of generator?.files ?? [])
      copyFileSync(join(MANIFESTS, file), join(directory, basename(file)))
    return directory
  }

  /** Rewrites the hosts file of all pods: the headless service has every pod, and `dure` the ready ones. */
  #publishNames(): void {
    const lines = [...this.#pods].map(
      ([ordinal, { address, isReady }]) =>
        `${address} dure-${ordinal}.${peerDomain} ${peerDomain}${isReady ? ' dure' : ''}\n`,
    )
    // Overwrite in place and at a fixed size, so that a reader never finds the file empty.
    const path = join(this.directory, 'hosts')
    writeFileSync(path, '', { flag: 'a' })
    writeFileSync(path, lines.join('').padEnd(1_024, '\n'), { flag: 'r+' })
  }

  #makeDirectory(name: string): string {
    mkdirSync(join(this.directory, name))
    return join(this.directory, name)
  }

  #write(name: string, content: string | Buffer): void {
    writeFileSync(join(this.directory, name), content)
  }
}

interface JobOptions {
  readonly command?: readonly string[]
  readonly edit?: (json: string) => string
}

interface JobResult {
  readonly code: number | null
  readonly output: string
}
