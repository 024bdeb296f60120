// What the pod's volume says about its node.
import { randomUUID } from 'node:crypto'
import {
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { DIRECTORY } from './pod.mjs'

/**
 * @typedef {object} Membership
 * @property {number} nodeId
 * @property {string} clusterId
 * @property {string} members The value of `--members`.
 * @property {boolean} isFounder
 *
 * @typedef {object} Volume
 * @property {string} volumeId Distinguishes this volume's claims from those of others.
 * @property {number} [joiningAs] The id that the volume has claimed in order to join.
 * @property {Membership} [membership] Set once the node may start.
 */

/** It is inside the node's directory, so that deleting the data also deletes the right to the node id. */
const FILE = 'pod.json'

/**
 * Reads the volume's record. An empty volume gets a random id first.
 * @returns {Volume}
 */
export function openVolume() {
  const path = `${DIRECTORY}/${FILE}`
  if (existsSync(path)) return JSON.parse(readFileSync(path, 'utf8'))
  if (readIdentity() !== undefined) {
    const advice = 'restore that file, or delete the volume so that the pod joins as a new node'
    throw new Error(`${DIRECTORY} holds the data of a node, but no ${FILE}: ${advice}`)
  }
  const volume = { volumeId: randomUUID() }
  saveVolume(volume)
  return volume
}

/** @param {Volume} volume */
export function saveVolume(volume, directory = DIRECTORY) {
  // Every user of the machine may be able to enter the volume. The group keeps its access, for `fsGroup`.
  mkdirSync(directory, { recursive: true, mode: 0o770 })
  writeFileSync(`${directory}/${FILE}.new`, JSON.stringify(volume), { flush: true })
  renameSync(`${directory}/${FILE}.new`, `${directory}/${FILE}`)
  syncDirectory(directory)
  syncDirectory(dirname(directory))
}

/** The `clusterId` and `nodeId` that Dure wrote to the directory; undefined before the node's first start. */
export function readIdentity() {
  const path = `${DIRECTORY}/identity`
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8').split('\n')[1]) : undefined
}

export function syncDirectory(path) {
  const descriptor = openSync(path, 'r')
  fsyncSync(descriptor)
  closeSync(descriptor)
}
