# frozen_string_literal: true

require_relative "../rig/trial"

# The adapter accepts the same tenant IDs as the SDKs.
class TenantIdsTrial < Trial
  # Maps the IDs that applications give to those that the server stores.
  TABLE = JSON.load_file(File.join(__dir__, "../../testdata/tenants.json"))
  WAYS = %w[native bulk active child].freeze

  def test_every_kind_of_tenant_id
    deploy do
      shop.use_fairlead(nil)
      shop.run { TABLE.each_key { enqueue_each_way(_1) } }
      drain(shop.start_worker, TABLE.keys.product(WAYS).map { _1.join("/") })

      assert_equal TABLE.values.to_h { [_1, WAYS.size] }, shop.server.jobs.map(&:tenant).tally
    end
  end

  private

  def enqueue_each_way(account)
    as(account) do
      ImportJob.perform_async("#{account}/native")
      ImportJob.perform_bulk([["#{account}/bulk"]])
      InvoiceJob.perform_later("#{account}/active", child: "#{account}/child")
    end
  end
end
