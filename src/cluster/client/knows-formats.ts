import { STORE_FORMAT_VERSION } from '../wire/protocol-version.ts'

/** Whether a node or a cluster with this protocol version stores and enforces the format of the store. */
export const knowsFormats = (protocolVersion: number): boolean => protocolVersion >= STORE_FORMAT_VERSION
