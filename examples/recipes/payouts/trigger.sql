-- Other programs also change balances, so a trigger enqueues the mail.
-- The delay and the unique key turn the changes of one minute into one mail.
create function send_changed_balance() returns trigger language plpgsql as $$
begin
  perform hf.enqueue('send-balance', to_jsonb(new.seller), version => 1, delay => '1 minute', unique_key => new.seller);
  return null;
end $$;

create trigger send_balance after update of cents on balances for each row execute function send_changed_balance();
