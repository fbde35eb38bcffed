/**
 * Lua scripts for the queue operations, each of which Redis runs atomically.
 *
 * A queue is a stream with one consumer group. The group records since when a message is
 * claimed, and how often it was delivered. Acknowledged messages are deleted.
 *
 * Redis never forgets a consumer of a group, so all processes use the same name, `holdfast`. A claim
 * is identified by the message's number of deliveries, which each new claim increases.
 */

/**
 * Appends a message to its queue and notifies waiting consumers. Returns 1 if it is stored and 0 if
 * the edge is full.
 *
 * Keys: the stream, the message's deduplication key, the edge's byte counter, and all streams of
 * the edge.
 * Arguments: the deduplication window, the message limit, the byte limit, the media type and the body.
 */
export const PUBLISH_SCRIPT = `
  if redis.call('EXISTS', KEYS[2]) == 1 then return 1 end
  local messages = 0
  for at = 4, #KEYS do messages = messages + redis.call('XLEN', KEYS[at]) end
  local bytes = messages == 0 and 0 or tonumber(redis.call('GET', KEYS[3]) or 0)
  if messages >= tonumber(ARGV[2]) or bytes + #ARGV[5] > tonumber(ARGV[3]) then return 0 end
  redis.call('XADD', KEYS[1], '*', 'type', ARGV[4], 'body', ARGV[5])
  redis.call('SET', KEYS[3], bytes + #ARGV[5])
  redis.call('SET', KEYS[2], 1, 'PX', ARGV[1])
  redis.call('PUBLISH', KEYS[1], '')
  return 1`

/**
 * Claims the next message unless the previous one is still claimed. Returns `{0, id, fields,
 * previous deliveries}` on success, `{ms until the current claim expires}` if there is a claim, and
 * `{-1}` if the queue is empty.
 *
 * Key: the stream. Argument: the claim timeout in milliseconds.
 */
export const CLAIM_SCRIPT = `
  redis.pcall('XGROUP', 'CREATE', KEYS[1], 'holdfast', '0', 'MKSTREAM')
  local held = redis.call('XPENDING', KEYS[1], 'holdfast', '-', '+', 1)[1]
  if held then
    local left = tonumber(ARGV[1]) - held[3]
    if left > 0 then return {left} end
    local entry = redis.call('XCLAIM', KEYS[1], 'holdfast', 'holdfast', 0, held[1])[1]
    if entry then return {0, entry[1], entry[2], held[4]} end
    redis.call('XACK', KEYS[1], 'holdfast', held[1])
  end
  local read = redis.call('XREADGROUP', 'GROUP', 'holdfast', 'holdfast', 'COUNT', 1, 'STREAMS', KEYS[1], '>')
  if not read then return {-1} end
  local entry = read[1][2][1]
  return {0, entry[1], entry[2], 0}`

/**
 * Sets the idle time of a message if it has not been claimed again. Zero renews the claim, and
 * a larger value makes it expire sooner.
 *
 * Key: the stream. Arguments: the entry ID, its deliveries including that of the claim, and the
 * idle time in milliseconds.
 */
export const SET_IDLE_SCRIPT = `
  local held = redis.call('XPENDING', KEYS[1], 'holdfast', ARGV[1], ARGV[1], 1)[1]
  if held and held[4] == tonumber(ARGV[2]) then
    redis.call('XCLAIM', KEYS[1], 'holdfast', 'holdfast', 0, ARGV[1], 'IDLE', ARGV[3], 'JUSTID')
  end
  return 1`

/**
 * Deletes the consumers that hold no message, such as those of processes that have ended. Redis creates
 * a running one again when it reads. A consumer with a message stays, because the message could never be claimed again.
 *
 * Key: the stream.
 */
export const DELETE_CONSUMERS_SCRIPT = `
  for _, consumer in ipairs(redis.call('XINFO', 'CONSUMERS', KEYS[1], 'holdfast')) do
    local name, pending = consumer[2], consumer[4]
    if pending == 0 then redis.call('XGROUP', 'DELCONSUMER', KEYS[1], 'holdfast', name) end
  end
  return 1`

/**
 * Acknowledges and deletes a message. It does not matter which consumer holds the claim, because
 * the message's effect is already committed.
 *
 * Keys: the stream and the edge's byte counter. Arguments: the entry ID and the message size in
 * bytes.
 */
export const ACK_SCRIPT = `
  redis.call('XACK', KEYS[1], 'holdfast', ARGV[1])
  if redis.call('XDEL', KEYS[1], ARGV[1]) == 1 then redis.call('DECRBY', KEYS[2], ARGV[2]) end
  redis.call('PUBLISH', KEYS[1], '')
  return 1`
