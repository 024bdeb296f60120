// What all scripts know about the pod: its names, its paths and its log.
import { setTimeout as sleep } from 'node:timers/promises'

export const DURE = '/opt/dure/node_modules/dure/bin/dure.js'
export const CERTIFICATES = '/etc/dure/certificates'
/** A subdirectory, because the root of a volume may hold `lost+found`. */
export const DIRECTORY = '/data/node'
export const PEER_PORT = 7001
export const HTTP_PORT = 8080
/** The node ids of pods 0 to 2 in a new cluster. */
export const FOUNDER_IDS = [1, 2, 3]

const RETRY_MS = 2_000

const { POD_NAME, PEER_DOMAIN } = process.env
const parts = /^(.+)-(\d+)$/.exec(POD_NAME ?? '')
if (parts === null || !PEER_DOMAIN) {
  const found = JSON.stringify({ POD_NAME, PEER_DOMAIN })
  throw new Error(`expected the name and domain of a StatefulSet's pod, found ${found}: set both variables`)
}

/** The name of the StatefulSet. */
export const setName = parts[1]
const ordinal = Number(parts[2])
/** The id with which this pod may found the cluster; undefined for pod 3 and later ones. */
export const founderId = FOUNDER_IDS[ordinal]

const addressOf = (pod) => `${setName}-${pod}.${PEER_DOMAIN}:${PEER_PORT}`
export const ownAddress = addressOf(ordinal)
/** The value of `--members` for a founding node. */
export const founders = FOUNDER_IDS.map((id, pod) => `${id}=${addressOf(pod)}`).join()
/** Where to look for the cluster. The name of the headless service also covers pod 3 and later ones. */
export const seeds = [...FOUNDER_IDS.map((_, pod) => addressOf(pod)), `${PEER_DOMAIN}:${PEER_PORT}`].join()

export function log(message) {
  console.error(JSON.stringify({ time: new Date().toISOString(), event: 'pod', message }))
}

/** Repeats `attempt` until it succeeds, and logs each failure. */
export async function untilDone(purpose, attempt) {
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      log(`waiting to ${purpose}: ${error.message}`)
      await sleep(RETRY_MS)
    }
  }
}
