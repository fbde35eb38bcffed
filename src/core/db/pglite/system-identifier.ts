/**
 * Gives the copy of a database a system identifier of its own, as if `initdb` had created it.
 *
 * The identifier is part of `hf.database_identity()`, by which Holdfast tells databases apart. PostgreSQL has no command
 * that changes it. It stores it in the control file, and refuses a WAL segment whose header has another one.
 *
 * Invariant:
 *   embedded-databases-differ-in-identity: No two embedded databases have the same system identifier.
 *
 * Source: `ControlFileData` in PostgreSQL's pg_control.h, and `XLogLongPageHeaderData` in xlog_internal.h.
 */
import { assert } from '../../base/errors/assert.ts'
import { nodeRandom } from '../../base/world/node.ts'
import { filesInArchive } from './untar.ts'

const CONTROL_FILE = /^global[/\\]pg_control$/
const WAL_SEGMENT = /^pg_wal[/\\][\dA-F]{24}$/

/** The offset of the identifier in a WAL segment. In the control file it is the first field. */
const WAL_OFFSET = 24

/** The fields of the control file fit into one disk sector. */
const CONTROL_BYTES_MAX = 512

/** The reversed polynomial of CRC-32C. `node:zlib` has only CRC-32. */
const CASTAGNOLI = 0x82f63b78

/** Changes the archive of a database in place. */
export function renewSystemIdentifier(archive: Buffer): void {
  const files = filesInArchive(archive)
  const [, control] = files.find(([path]) => CONTROL_FILE.test(path)) ?? []
  assert(control !== undefined, 'a database has a control file')
  const checksumOffset = findChecksumOffset(control)
  // SQL shows it as a signed number, so the highest bit stays clear.
  const identifier = Buffer.from(nodeRandom.bytes(8)).readBigUInt64LE() >> 1n
  control.writeBigUInt64LE(identifier)
  control.writeUInt32LE(crc32c(control.subarray(0, checksumOffset)), checksumOffset)
  for (const [path, content] of files)
    if (WAL_SEGMENT.test(path)) content.writeBigUInt64LE(identifier, WAL_OFFSET)
}

/** The checksum follows the fields that it covers, whose size depends on PostgreSQL's version. */
function findChecksumOffset(control: Buffer): number {
  let offset = 4
  while (crc32c(control.subarray(0, offset)) !== control.readUInt32LE(offset)) {
    offset += 4
    assert(offset < CONTROL_BYTES_MAX, 'the control file has a valid checksum')
  }
  return offset
}

function crc32c(bytes: Uint8Array): number {
  let crc = ~0
  for (const byte of bytes) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (crc & 1 ? CASTAGNOLI : 0)
  }
  return ~crc >>> 0
}
