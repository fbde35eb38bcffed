/**
 * What happens to a queue as a whole or not at all: Redis runs a script as one step.
 *
 * A queue is a stream with one group of consumers. The group remembers who has a parcel in his hands since
 * when, and how often it was taken; a parcel that is done is deleted.
 */

/**
 * Puts a parcel into its queue and wakes whoever waits there. 1: it is kept; 0: the edge is full.
 *
 * Keys: the stream, the id of the parcel, the bytes of the edge, all streams of the edge. Arguments: how long the id is remembered,
 * the limits in parcels and bytes, then media type, address of the answer and body.
 */
export const PUT = `
  if redis.call('EXISTS', KEYS[2]) == 1 then return 1 end
  local parcels = 0
  for at = 4, #KEYS do parcels = parcels + redis.call('XLEN', KEYS[at]) end
  local bytes = parcels == 0 and 0 or tonumber(redis.call('GET', KEYS[3]) or 0)
  if parcels >= tonumber(ARGV[2]) or bytes + #ARGV[6] > tonumber(ARGV[3]) then return 0 end
  redis.call('XADD', KEYS[1], '*', 'type', ARGV[4], 'to', ARGV[5], 'body', ARGV[6])
  redis.call('SET', KEYS[3], bytes + #ARGV[6])
  redis.call('SET', KEYS[2], 1, 'PX', ARGV[1])
  redis.call('PUBLISH', KEYS[1], '')
  return 1`

/**
 * Takes the next parcel, if nobody has the one before it in his hands: `{0, id, fields, returns}`. Otherwise
 * `{ms until its holder has lost it}`, or `{-1}` where nothing waits.
 *
 * Key: the stream. Arguments: who takes, and for how long he has it.
 */
export const TAKE = `
  redis.pcall('XGROUP', 'CREATE', KEYS[1], 'holdfast', '0', 'MKSTREAM')
  local held = redis.call('XPENDING', KEYS[1], 'holdfast', '-', '+', 1)[1]
  if held then
    local left = tonumber(ARGV[2]) - held[3]
    if left > 0 then return {left} end
    local entry = redis.call('XCLAIM', KEYS[1], 'holdfast', ARGV[1], 0, held[1])[1]
    if entry then return {0, entry[1], entry[2], held[4]} end
    redis.call('XACK', KEYS[1], 'holdfast', held[1])
  end
  local read = redis.call('XREADGROUP', 'GROUP', 'holdfast', ARGV[1], 'COUNT', 1, 'STREAMS', KEYS[1], '>')
  if not read then return {-1} end
  local entry = read[1][2][1]
  return {0, entry[1], entry[2], 0}`

/**
 * Says for how long its holder has had a parcel, if it is still his: 0 keeps it, more lets it go earlier.
 *
 * Key: the stream. Arguments: who holds it, its id, and the time in ms.
 */
export const HOLD = `
  if redis.call('XPENDING', KEYS[1], 'holdfast', ARGV[2], ARGV[2], 1, ARGV[1])[1] then
    redis.call('XCLAIM', KEYS[1], 'holdfast', ARGV[1], 0, ARGV[2], 'IDLE', ARGV[3], 'JUSTID')
  end
  return 1`

/**
 * Takes a parcel out of its queue. Whose hands it is in does not matter: its effect is committed.
 *
 * Keys: the stream, the bytes of the edge. Arguments: its id and its bytes.
 */
export const DONE = `
  redis.call('XACK', KEYS[1], 'holdfast', ARGV[1])
  if redis.call('XDEL', KEYS[1], ARGV[1]) == 1 then redis.call('DECRBY', KEYS[2], ARGV[2]) end
  redis.call('PUBLISH', KEYS[1], '')
  return 1`
