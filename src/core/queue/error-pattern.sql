-- Reduces the text of an error to the pattern by which errors are grouped. "#" stands for a value.
create or replace function hf.error_pattern(error text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  -- An HTTP status says whether a request may have taken effect, so a pattern keeps it. It is a number that the text
  -- marks as a status, or a common one in any wording. An ID with such a value only gets a group of its own.
  http_status constant text :=
    '(?:[Ss]tatus|STATUS|HTTP(?:/[0-9.]+)?|[Hh]ttp|[Rr]esponse code|responded|answered|returned| with)'
    || '(?:[ _]?(?:[Cc]ode|[Ee]rror))?[ :="''(]*[1-5][0-9]{2}\M'
    || '|\m(?:40[0-489]|410|42[29]|50[0-4]|52[0-4])\M';
  pattern text collate "C" := error;
begin
  -- What Holdfast adds when retries end, so that failed and retrying work share a group.
  pattern := regexp_replace(pattern,
    ' gave up after attempt [0-9]+| [(]limited by `retry.maxDuration`[)]|[.] No release has continued the run .*',
    '', 'g');
  -- The ID of a child, and the item in the name of a step such as "pay:alice".
  pattern := regexp_replace(pattern, ''' [^'']+ of step ''', ''' # of step ''', 'g');
  pattern := regexp_replace(pattern, ':[^'' ]+''', ':#''', 'g');
  -- A list of numbers, none of which is a status.
  pattern := regexp_replace(pattern, '\m[0-9]+(?:, ?[0-9]+){2,}\M', '#', 'g');
  -- A request ID, which may have no digit. It has the prefix "req_", or follows a label such as "Request ID:".
  pattern := regexp_replace(pattern, '\mreq_[\w-]+', '#', 'g');
  pattern := regexp_replace(pattern,
    '((?:request|trace|correlation)[ _-]?id(?:["'']? ?[:=] ?["'']?| ["'']?(?=[\w-]{8})))[\w+/=-]+', '\1#', 'gi');
  -- Words with a digit or an @, and IDs such as "cus_NffrFeUf" or "deadbeef" that happen to have no digit.
  pattern := regexp_replace(pattern,
    '(' || http_status || ')|[\w+-]*[0-9][\w-]*|[\w.+-]+@[\w.-]+|\m[a-z]+_[a-z]*[A-Z]\w*|\m[a-f]{6,}\M', '\1#', 'g');
  -- Decimal numbers, times, addresses and lists.
  pattern := regexp_replace(pattern, '#([.,:/ ]+#)+', '#', 'g');
  -- The only digits left are those of a status, which needs no "#" after it.
  pattern := regexp_replace(pattern, '([0-9])#', '\1', 'g');
  -- Only the beginning counts, because long texts are stored truncated.
  return left(pattern, 300);
end $$;
